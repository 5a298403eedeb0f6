# Stage 1 builds dist/, which contains the dependencies.
FROM node:26-slim AS build
WORKDIR /muninn
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
RUN npm run build

# Stage 2 runs in /, so the default data directory ./data is the volume.
FROM node:26-slim
COPY --from=build /muninn/package.json /muninn/
COPY --from=build /muninn/dist /muninn/dist
COPY bin /muninn/bin
# OpenShift runs an arbitrary user in the group 0.
RUN mkdir -m 0775 /data && chown node:0 /data && ln -s /muninn/bin/muninn.js /usr/local/bin/muninn
WORKDIR /
# The user "node", by number so that Kubernetes can check runAsNonRoot.
USER 1000:1000
VOLUME /data
EXPOSE 8080
# Exec form: SIGTERM reaches Muninn, which drains and flushes before it exits.
ENTRYPOINT ["node", "/muninn/bin/muninn.js"]

/**
 * An `import` of node:http would also load its lazy exports, including Node's fetch, at 50 ms of
 * CPU per start.
 */
export const { Agent, createServer, request } = process.getBuiltinModule("node:http");

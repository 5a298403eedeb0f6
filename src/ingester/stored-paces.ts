/** Carries the senders' pace over a restart, so that rules also wait for a sender that is cut off around it. */
import type { DiskState } from "./disk-state.ts";
import type { SenderPace } from "./sender-pace.ts";

type ByTenant = ReadonlyMap<string, { readonly senders: SenderPace }>;

export async function savePaces(disk: DiskState, tenants: ByTenant): Promise<void> {
  const paces = [...tenants].flatMap(([tenant, { senders }]) => {
    const { progress } = senders;
    if (progress === undefined) return [];
    const pushes = senders.owed.stored;
    return { tenant, sent_ms: progress.sentMs, pause_ms: Math.round(progress.pauseMs), pushes };
  });
  if (paces.length === 0) return;
  disk.sections.senders.stage(paces);
  await disk.save();
}

/** The next save of the manifest removes them. */
export function resumePaces({ sections }: DiskState, tenants: ByTenant): void {
  if (sections.senders.value === undefined) return;
  for (const { tenant, sent_ms: sentMs, pause_ms: pauseMs, pushes = [] } of sections.senders
    .value) {
    const senders = tenants.get(tenant)?.senders;
    senders?.resume({ sentMs, pauseMs });
    senders?.owed.resume(pushes);
  }
  sections.senders.stage(undefined);
}

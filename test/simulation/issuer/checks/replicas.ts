/** A replica never loses a valid certificate or returns to an earlier one, and no order duplicates one that it has. */
import type { RecordPath } from '../../../../model/certificates/record-keys.ts';
import { isRecordOfKind, type StoredCertificate } from '../../../../model/certificates/records.ts';
import type { Version } from '../../../../model/certificates/register.ts';
import { check } from '../../cluster/violation.ts';
import { readSerial } from '../system/certificates.ts';
import { now, SECOND_MS } from '../system/time.ts';
import type { World } from '../system/world.ts';
import { CALL_MS } from './names.ts';

/** Within this time, the replicas of connected renderers agree. */
const SYNC_MS = 15 * SECOND_MS;

/** The latest certificate that a replica has had under a path. */
interface Holding {
  readonly certificate: StoredCertificate & Version;
  readonly sinceMs: number;
  isDeleted: boolean;
}

export function checkReplicas(world: World): void {
  const { events } = world.context;
  const holdings = new Map(world.renderers.map(({ node }) => [node, new Map<RecordPath, Holding>()]));

  events.on('replicaLost', (node) => holdings.get(node)!.clear());
  events.on('kept', (node, path, record) => {
    const register = record && isRecordOfKind(record, 'acme', 'imported') ? record.content : undefined;
    const certificate = register?.current;
    const held = holdings.get(node)!.get(path);
    if (held !== undefined && now() < held.certificate.validToMs) {
      if (certificate === undefined) {
        held.isDeleted = register?.retired.some(({ id }) => id === held.certificate.id) ?? false;
        return check(held.isDeleted, 'retention', () => `${node} has lost ${path}, or its deletion`);
      }
      const progress = readSerial(certificate.pem) - readSerial(held.certificate.pem);
      check(progress > 0 || (progress === 0 && !held.isDeleted), 'retention', () => `${node} has an earlier ${path}`);
      if (progress === 0) return;
    }
    if (certificate !== undefined) holdings.get(node)!.set(path, { certificate, sinceMs: now(), isDeleted: false });
  });

  events.on('request', ({ resource, host, term }) => {
    if (resource !== 'new-order') return;
    const issuer = world.findRenderer(term.node)!;
    const others = world.renderers.filter((renderer) => renderer.isInSync(SYNC_MS) && issuer.isInSync(SYNC_MS));
    for (const { node } of [issuer, ...others]) {
      const held = holdings.get(node)!.get(`acme/${host}`);
      const issued = held && world.authority.issued.get(readSerial(held.certificate.pem));
      if (issued === undefined || now() < held!.sinceMs + CALL_MS) continue;
      const dueMs = issued.validToMs - (issued.validToMs - issued.validFromMs) / 3;
      const { startMs } = world.context.profile.hasRenewalInfo
        ? world.authority.suggestWindow(issued)
        : { startMs: dueMs };
      const isDue = now() > Math.min(dueMs, startMs) - CALL_MS;
      check(
        isDue,
        'duplicates',
        () => `${term.node} has ordered ${host}, although the certificate on ${node} is not due`,
      );
    }
  });
}

/** Call this once the faults have ended. */
export function checkStore({ renderers, store }: World): void {
  for (const path of new Set(store.history.map((record) => record.path))) {
    const record = store.read(path);
    const stored = record && isRecordOfKind(record, 'acme', 'imported') ? record.content.current : undefined;
    for (const renderer of renderers) {
      const kept = renderer.findCertificate(path);
      if (kept === undefined || kept.validToMs < now()) continue;
      const isStored = stored !== undefined && readSerial(stored.pem) >= readSerial(kept.pem);
      check(isStored, 'retention', () => `${renderer.node} has not written back ${path}`);
    }
  }
}

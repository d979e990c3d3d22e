/**
 * Barriers. A gate blocks all clients until it is opened. A meeting is a double barrier that a fixed number of
 * participants enter and leave together. Participant keys are attached to leases, so a crashed participant does not
 * block the others forever.
 */

import type { AnyClient, CallOptions, CallTarget, EtcdClient, KeptLease } from '../kv/api.ts';
import { CALL_OPTION_NAMES, checkCallOptionNames, createOptionNameCheck, invalidOption } from '../kv/call-options.ts';
import { prefixRange } from '../kv/key.ts';
import { retryTransient, toAbortError } from '../kv/retry-transient.ts';
import { absent, put } from '../kv/txn.ts';
import { toEtcdClient, toRecipeName } from './any-client.ts';
import { waitForDeletion, waitOnLease } from './wait-queue.ts';

/** A barrier that is closed while its key exists. */
export class Gate {
  readonly #client: EtcdClient;
  readonly #key: string;

  /** Uses `name` as the gate's key. A gate is open until it is first shut. */
  constructor(client: AnyClient, name: string) {
    this.#client = toEtcdClient(client);
    this.#key = toRecipeName(name);
  }

  /** Closes the gate to clients that arrive from now on. Does nothing if it is already closed. */
  async shut(options?: CallOptions): Promise<void> {
    checkCallOptionNames('shut', options);
    await this.#client.txn({ compare: [absent(this.#key)], success: [put(this.#key)] }, options);
  }

  /** Opens the gate for all waiting clients. */
  async open(options?: CallOptions): Promise<void> {
    checkCallOptionNames('open', options);
    await this.#client.delete(this.#key, options);
  }

  /** Resolves when the gate is open. */
  async pass(options: CallOptions = {}): Promise<void> {
    checkCallOptionNames('pass', options);
    const signal = options.signal ?? new AbortController().signal;
    for (;;) {
      const { kvs, header } = await retryTransient(signal, () =>
        this.#client.range({ key: prefixRange(this.#key).key }, options),
      );
      if (kvs.length === 0) return;
      await waitForDeletion(this.#client, this.#key, header!.revision + 1, signal);
    }
  }
}

/** Options for `meet`. */
export interface MeetingOptions extends CallOptions {
  /** A participant is considered gone after this many seconds without a lease renewal. Default 10. */
  ttlSeconds?: number;
}

/** A participant that has entered a meeting. */
export interface Participant {
  /** Fires when the participant's lease is lost, at which point the other participants consider it gone. */
  readonly lost: AbortSignal;
  /** Resolves when all participants have left. */
  leave(options?: CallOptions): Promise<void>;
}

export const BARRIER_TTL_SECONDS = 10;

const checkBarrierOptions = createOptionNameCheck<MeetingOptions & CallTarget>({
  ttlSeconds: 'call',
  ...CALL_OPTION_NAMES,
});

/**
 * Enters the meeting `name` and resolves once all `size` participants have arrived. All of them can then proceed, even
 * if one leaves before the others notice its arrival. Do not reuse a name for another meeting.
 */
export async function meet(
  anyClient: AnyClient,
  name: string,
  size: number,
  options: MeetingOptions = {},
): Promise<Participant> {
  const client = toEtcdClient(anyClient);
  const waiting = `${toRecipeName(name)}/waiting/`;
  const full = `${name}/full`;
  // Without a valid size, the meeting would never begin.
  if (size === undefined || !(Number(size) >= 0)) throw invalidOption('size', 'the number of participants', size);
  checkBarrierOptions('meet', options);
  return waitOnLease(client, options.ttlSeconds ?? BARRIER_TTL_SECONDS, options, async (lease, signal) => {
    const ownKey = `${waiting}${lease.id.toString(16)}`;
    await retryTransient(signal, () => client.put(ownKey, '', { lease: lease.id, signal }));
    await waitForParticipants(client, { waiting, full, size }, signal);
    return { lost: lease.lost, leave: (call) => leaveBarrier(client, lease, waiting, full, call) };
  });
}

async function waitForParticipants(
  client: EtcdClient,
  { waiting: waitingPrefix, full: fullKey, size }: { waiting: string; full: string; size: number },
  signal: AbortSignal,
): Promise<void> {
  const { kvs: present } = await retryTransient(signal, () => client.getPrefix(waitingPrefix, { signal }));
  // The last participant to arrive marks the meeting as full, in case others only check after someone has left.
  if (present.length >= size) {
    await retryTransient(signal, () => client.put(fullKey, '', { signal }));
    return;
  }
  const { kvs, header } = await retryTransient(signal, () =>
    client.range({ key: prefixRange(fullKey).key }, { signal }),
  );
  if (kvs.length > 0) return;
  for await (const item of client.watch(fullKey, { start_revision: header!.revision + 1, signal })) {
    if (item.kind !== 'progress') return;
  }
  throw toAbortError(signal);
}

async function leaveBarrier(
  client: EtcdClient,
  lease: KeptLease,
  waiting: string,
  full: string,
  options: CallOptions = {},
): Promise<void> {
  checkCallOptionNames('leave', options);
  const signal = options.signal ?? new AbortController().signal;
  await lease.revoke(options);
  for (;;) {
    const { kvs, revision } = await retryTransient(signal, () => client.getPrefix(waiting, options));
    const last = kvs.at(-1);
    if (last === undefined) break;
    await waitForDeletion(client, Buffer.from(last.key, 'latin1'), revision + 1, signal);
  }
  await client.delete(full, options);
}

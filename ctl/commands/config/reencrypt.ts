/** The `config reencrypt` command: re-encrypts the secrets under a prefix with the newest key in a key file. */
import type { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import type { ByteText } from '../../../model/byte-text.ts';
import { SEALED_PATTERN } from '../../../model/config/encrypted-value.ts';
import { splitIntoChunks } from '../../../model/nested-writes.ts';
import { findReservedPrefix } from '../../../model/prefixes.ts';
import { loadManagedPredicate } from '../../../model/releases/applied.ts';
import { listAncestors } from '../../../model/releases/key-layout.ts';
import { findDrift, type PlannedChange } from '../../../model/releases/plan.ts';
import {
  assertNoCanary,
  CHANGES_MAX,
  commit,
  prepareRelease,
  validatePublication,
} from '../../../model/releases/publication.ts';
import { readIfPermitted, type StoreEntry } from '../../../model/store.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { EXIT_HAS_CHANGES, pluralize } from '../../changes/plan.ts';
import { warnIfDenied } from '../../changes/warn-if-denied.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { ensureTrailingSeparator } from '../../queries/children.ts';
import { rethrowForUser } from '../releases/errors.ts';
import { getAuthor } from '../releases/publish.ts';
import { loadConfiguration, openReader, openStore } from '../releases/releases.ts';

type Reencryption = PlannedChange & { readonly before: StoreEntry };

export async function reencrypt(context: Context, text: string, keys: SecretKeys, isPlan: boolean): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  const prefix = parsePrefix(text);
  const entries = [...(await openReader(context).readEntries(prefix).catch(rethrowForUser)).values()];
  if (entries.length === 0)
    throw new CommandError(`no keys found under ${formatDisplayKey(prefix)}`, Exit.INVALID_INPUT);
  const released = await findReleasedPrefixes(context, entries).catch(rethrowForUser);
  const { renewals, failed } = await planReencryptions(context, prefix, entries, keys);
  const print = (line: string): void => (format === 'simple' ? context.print(line) : undefined);
  for (const { key } of renewals) print(`~ ${formatDisplayKey(key)}`);
  const message = context.globals.message || `Re-encrypt with key ${keys.names[0]}`;
  context.setDefaultReason(message);
  // Keys under a released prefix change through releases, because a direct write would be drift.
  const releases: { prefix: string; release: number }[] = [];
  for (const releasedPrefix of released) {
    const changes = renewals.filter(({ key }) => key.startsWith(releasedPrefix));
    for (const part of splitIntoChunks(changes, CHANGES_MAX)) {
      const { release, drift } = await publish(context, releasedPrefix, part, message, isPlan).catch(rethrowForUser);
      if (isPlan) continue;
      releases.push({ prefix: toJsonKey(releasedPrefix), release });
      const including = drift === 0 ? '' : `, including ${pluralize(drift, 'drifted key')}`;
      print(`Published release ${release} of ${formatDisplayKey(releasedPrefix)}${including}.`);
    }
  }
  for (const renewal of renewals) {
    if (!released.some((each) => renewal.key.startsWith(each))) await write(context, renewal, isPlan);
  }
  if (renewals.length === 0) print('Nothing to change.');
  else if (isPlan) {
    print('Plan only: nothing was changed.');
    context.exitCode = EXIT_HAS_CHANGES;
  } else {
    print(`Re-encrypted ${pluralize(renewals.length, 'value')} with key ${keys.names[0]}.`);
    print('Earlier releases, snapshots and backups still need the old key.');
  }
  if (format === 'json') {
    const lists = { keys: renewals.map(({ key }) => toJsonKey(key)), failed: failed.map(toJsonKey), releases };
    context.print(JSON.stringify({ prefix: toJsonKey(prefix), ...lists }));
  }
  if (failed.length > 0)
    throw new CommandError(`cannot re-encrypt ${pluralize(failed.length, 'value')}; keep the old key`);
}

function parsePrefix(text: string): ByteText {
  const prefix = ensureTrailingSeparator({ prefix: text, separator: '/' });
  const reservedPrefix = findReservedPrefix(prefix);
  if (reservedPrefix !== undefined)
    throw new CommandError(
      `the prefix must not overlap ${reservedPrefix}, which is reserved for Roster`,
      Exit.BAD_ARGUMENTS,
    );
  return prefix;
}

const toJsonKey = (key: ByteText): string => encodeJsonKey(byteStringToText(key));

/**
 * Returns the released prefixes that contain the entries. Rejects during a canary, because promoting it could restore
 * values encrypted with an old key.
 */
async function findReleasedPrefixes(context: Context, entries: readonly StoreEntry[]): Promise<ByteText[]> {
  const released: ByteText[] = [];
  for (const prefix of new Set(entries.flatMap(({ key }) => listAncestors(`${key}/`)))) {
    if (released.some((outer) => prefix.startsWith(outer))) continue;
    const state = await readIfPermitted(openStore(context), openReader(context).readState(prefix));
    if (state === undefined || state.kind === 'unreleased') continue;
    assertNoCanary(state);
    released.push(prefix);
  }
  return released;
}

async function planReencryptions(context: Context, prefix: ByteText, entries: readonly StoreEntry[], keys: SecretKeys) {
  const store = openStore(context);
  const isManaged = await readIfPermitted(store, loadManagedPredicate(store, prefix));
  if (isManaged === undefined)
    context.warn(
      'Warning: no permission to find the keys that rosterctl apply manages; it will report them as conflicts',
    );
  const renewals: Reencryption[] = [];
  const failed: ByteText[] = [];
  for (const before of entries) {
    const skip = (reason: string): void => context.warnOnce(`skipped ${formatDisplayKey(before.key)}: ${reason}`);
    try {
      const value = before.value.replace(SEALED_PATTERN, (sealed, name: string) => {
        const age = keys.names.indexOf(name);
        if (age < 0) skip(`key ${name} is not in the key file`);
        return age > 0 ? keys.reencrypt(sealed) : sealed;
      });
      if (value === before.value) continue;
      // Skip managed keys. The next apply would report a conflict, and --force would restore the old ciphertext.
      if (isManaged?.(before))
        throw new CommandError('managed by rosterctl apply; pipe its file through config encrypt --renew and apply it');
      renewals.push({ key: before.key, before, value });
    } catch (error) {
      skip((error as Error).message);
      failed.push(before.key);
    }
  }
  return { renewals, failed };
}

async function publish(
  context: Context,
  prefix: ByteText,
  changes: readonly PlannedChange[],
  message: string,
  isPlan: boolean,
): Promise<{ release: number; drift: number }> {
  const store = openStore(context);
  const configuration = await loadConfiguration(context, prefix);
  const publication = prepareRelease(configuration, { changes, message, by: getAuthor(context) });
  if (isPlan) await warnIfDenied(context, validatePublication(store, publication));
  else if (!(await commit(store, publication))) throw concurrentChangeError(prefix);
  return { release: publication.release, drift: findDrift(configuration).length };
}

async function write(context: Context, { key, value, before }: Reencryption, isPlan: boolean): Promise<void> {
  const store = openStore(context);
  const writes = [{ key, value, lease: 'keep' as const }];
  if (isPlan) return warnIfDenied(context, store.validate(writes));
  const conditions = [{ key, operator: 'equals' as const, modRevision: before.modRevision }];
  if (!(await store.commit({ conditions, writes }))) throw concurrentChangeError(key);
}

function concurrentChangeError(key: ByteText): CommandError {
  const failure = new CommandError(`${formatDisplayKey(key)} changed after it was read, and was not overwritten`);
  failure.hint = 'run the command again to re-encrypt the remaining values';
  return failure;
}

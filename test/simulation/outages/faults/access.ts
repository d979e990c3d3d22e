/** Faults that revoke and later restore permissions. Any run that includes them has authentication enabled. */
import type { Client } from '../../../../client/etcd/client.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import type { Grant } from '../../../../model/access/presets.ts';
import { AGENT_GRANTS, READER_GRANTS } from '../system/fleet.ts';
import type { Denial } from '../system/reader.ts';
import { grant, revoke } from '../system/users.ts';
import type { Fault, FaultContext } from './context.ts';

/** Denied clients retry once a minute, with jitter. */
const PERMISSION_RETRY_MS = 65_000;

const READER_DENIALS: readonly (readonly [Denial, prefix: string])[] = [
  ['everything', '/'],
  ['details', '/catalog/'],
  ['holds', '/_roster/holds/'],
  ['holds', '/_roster/overrides/'],
];

async function denyAccess(
  context: FaultContext,
  user: string,
  grants: readonly Grant[],
  onDenied: () => void,
): Promise<void> {
  // A rebuilt store has no users.
  const change = (command: (client: Client) => Promise<void>) =>
    context.operate(async (client) => context.fleet.store.hasAuth && command(client));
  const prefixes = grants.length > 1 ? 'everything' : grants[0]!.prefix;
  await change((client) => {
    onDenied();
    context.note(`revoke the permission of ${user} for ${prefixes}`);
    return revoke(client, user, grants);
  });
  await context.wait();
  await change((client) => {
    context.note(`grant ${user} the permission for ${prefixes}`);
    return grant(client, user, grants);
  });
  await sleep(PERMISSION_RETRY_MS);
}

export const ACCESS_FAULTS = {
  async denyReaders(context) {
    const [denial, prefix] = context.pick(READER_DENIALS);
    const grants = READER_GRANTS.filter((readerGrant) => readerGrant.prefix.startsWith(prefix));
    const denials = context.pickSome(context.fleet.readers).map((reader) =>
      context.runIfUnlocked(reader.results, async () => {
        await denyAccess(context, reader.name, grants, () => {
          reader.denial = denial;
        });
        reader.denial = undefined;
      }),
    );
    await Promise.all(denials);
  },

  async denyAgents(context) {
    const denials = context.pickSome(context.fleet.hosts).map((host) =>
      context.runIfUnlocked(host.instances, async () => {
        await denyAccess(context, host.user, AGENT_GRANTS, () => {
          host.isDenied = true;
        });
        host.isDenied = false;
      }),
    );
    await Promise.all(denials);
  },
} satisfies Record<string, Fault>;

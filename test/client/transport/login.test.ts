import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type EmbeddedNode, startNode } from '../../../server/programs/embedded/embedded.ts';

describe('a client with a username and password', () => {
  let node: EmbeddedNode;
  let client: Client;
  beforeEach(async () => {
    node = await startNode();
    client = new Client({ endpoints: [node.endpoint], user: 'root', password: 'r', timeoutMs: 60_000 });
    await client.call(rpcs.userAdd, { name: 'root', password: 'r' });
    await client.call(rpcs.userGrantRole, { user: 'root', role: 'root' });
    await client.put('a', '1');
    await client.call(rpcs.authEnable, {});
  });
  afterEach(async () => {
    client?.close();
    await node?.stop();
  });
  /** Changing the password invalidates all of the user's tokens. */
  const expireToken = () => client.call(rpcs.userChangePassword, { name: 'root', password: 'r' });
  const readRevision = async () => (await client.get('a'))?.mod_revision;
  const readFirstChange = async () => (await client.watch('a', { start_revision: 1 }).next()).value.revision;

  it('authenticates when auth is enabled after its first call', async () => {
    expect(await readRevision()).toBe(2);
  });

  it('reauthenticates for all calls and watches that used the expired token', async () => {
    await expireToken();
    const revisions = await Promise.all([
      readRevision(),
      readFirstChange(),
      readRevision(),
      readFirstChange(),
      readRevision(),
    ]);
    expect(revisions).toEqual([2, 2, 2, 2, 2]);
  });

  it('reauthenticates for a streaming call', async () => {
    await expireToken();
    const sizes = [];
    for await (const { blob } of client.answers(rpcs.snapshot, {})) sizes.push(blob.length);
    expect(sizes[0]).toBeGreaterThan(0);
  });

  it('reauthenticates to renew a lease', async () => {
    const { ID } = await client.leaseGrant(600);
    await client.put('leased', '', { lease: ID });
    await expireToken();
    expect((await client.leaseKeepAliveOnce(ID)).TTL).toBe(600);
  });
});

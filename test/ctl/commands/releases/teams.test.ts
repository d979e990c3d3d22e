/** Tests isolation between two teams whose users are created from role presets. */

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { connect, type RosterClient } from '../../../../client/index.ts';
import { listGrants } from '../../../../model/access/presets.ts';
import { NODES_PREFIX } from '../../../../model/fleet/node-record.ts';
import { TestDeployment } from '../../../e2e/fleet/deployment.ts';
import { type Store, stores } from '../../stores.ts';

const ROOT = 'root:pw';
const ROLES = ['application', 'renderer', 'publisher'] as const;
/** One team name is deliberately a prefix of the other. */
const TEAMS = ['web', 'web-admin'] as const;
const listTeamPrefixes = (team: string) =>
  ROLES.flatMap((role) => listGrants(role, { prefix: [`/config/${team}/`], service: [], node: [`${team}-host`] }))
    .map(({ prefix }) => prefix)
    .filter((prefix, i, all) => prefix.includes(team) && all.indexOf(prefix) === i);

describe.each(stores)('two teams on %s', (kind, start) => {
  let store: Store;
  let fixture: TestDeployment;
  const clients: RosterClient[] = [];
  const runOk = async (line: string, user?: string) => {
    const { code, stdout, stderr } = await fixture.ctl(line, {}, user);
    expect({ line, code, stderr }).toEqual({ line, code: 0, stderr: '' });
    return stdout;
  };
  const login = (user: string) => {
    clients.push(connect({ endpoints: [store.endpoint], user, password: 'pw', timeoutMs: 30_000 }));
    return clients.at(-1)!;
  };

  beforeAll(async () => {
    store = await start();
    fixture = new TestDeployment(store.endpoint);
    for (const team of TEAMS) {
      for (const role of ROLES) {
        const node = role === 'renderer' ? ` --node ${team}-host` : '';
        await runOk(`user add ${team}-${role}:pw --preset ${role} --prefix /config/${team}${node}`);
      }
    }
    await runOk('user add root:pw');
    await runOk('auth enable');
  });
  afterAll(async () => {
    for (const client of clients) client.close();
    await fixture?.close();
    await store?.stop();
  });

  it.each(TEAMS)('each role in team %s can complete its workflow', async (team) => {
    const [prefix, host] = [`/config/${team}/`, `${team}-host`];
    const publisher = `${team}-publisher:pw`;
    const emitWarning = vi.spyOn(process, 'emitWarning');
    fixture.users = { operator: publisher, renderer: `${team}-renderer:pw` };
    await runOk(`config publish ${prefix} pool=1 -m first`);
    await runOk(`config schema ${prefix} ${fixture.write('schema.json', '{"required": ["pool"]}')}`);
    expect((await fixture.ctl(`config publish ${prefix} other=1 --delete pool -m bad`)).stderr).toContain(
      'missing required',
    );
    fixture.write(`${host}/templates/pool`, `{{getv "${prefix}pool"}}`);
    fixture.write(
      `${host}/conf.d/pool.toml`,
      `[template]\nsrc = "pool"\ndest = "${fixture.directory}/${team}"\nkeys = ["${prefix}"]`,
    );
    const renderer = await fixture.startRenderer(host);
    const config = await login(`${team}-application`).config(prefix, { instance: 'app' });
    const waitForPools = (...pools: string[]) =>
      expect.poll(() => [config.value.pool, fixture.read(team)]).toEqual(pools);
    await fixture.waitForOutput(`config status ${prefix}`, /running on 2 of 2/);

    await runOk(`config publish ${prefix} pool=2 -m second --canary instance=app`);
    await waitForPools('2', '1');
    await runOk(`config abort ${prefix}`);
    fixture.write(`git-${team}/pool`, '3');
    await runOk(`apply ${fixture.directory}/git-${team} --prefix ${prefix} --force -m third --canary instance=${host}`);
    await waitForPools('1', '3');
    await fixture.waitForOutput(`config status ${prefix}`, /canary\): running on 1 of 1/);
    await runOk(`config promote ${prefix}`);
    await waitForPools('3', '3');
    await runOk(`config rollback ${prefix}`);
    await waitForPools('1', '1');
    const author = kind === 'Roster' ? `${team}-publisher ` : '(unverified)';
    expect(await runOk(`history ${prefix}`)).toContain(author.slice(0, 14));
    expect([renderer.warnings, emitWarning.mock.calls.filter(([text]) => String(text).includes('release'))]).toEqual([
      [],
      [],
    ]);
    emitWarning.mockRestore();
  });

  it('denies all cross-team reads and writes through every interface', async () => {
    const { stdout } = await fixture.ctl('get --prefix / --keys-only', {}, ROOT);
    const keys = stdout.split('\n').filter(Boolean);
    // The presets cover every key that the teams have written.
    expect(keys.filter((key) => !TEAMS.flatMap(listTeamPrefixes).some((prefix) => key.startsWith(prefix)))).toEqual([]);
    for (const [team, other] of [TEAMS, TEAMS.toReversed()]) {
      const foreign = listTeamPrefixes(other!).map((prefix) => keys.find((key) => key.startsWith(prefix))!);
      for (const role of ROLES) {
        const { etcd } = login(`${team}-${role}`);
        const headers = { authorization: `Basic ${btoa(`${team}-${role}:pw`)}` };
        const request = async (path: string, method = 'GET') => {
          const response = await fetch(`http://${store.endpoint}${path}`, { method, headers });
          await response.arrayBuffer();
          return response.status;
        };
        for (const key of foreign) {
          const calls = [
            etcd.get(key),
            etcd.put(key, 'x'),
            etcd.delete(key),
            etcd.watch(key, { start_revision: 1 }).next(),
          ];
          const errors = await Promise.all(
            calls.map((call) =>
              call.then(
                () => 'allowed',
                ({ code }) => code,
              ),
            ),
          );
          // Templates and --wait need the nodes of all instances, and node records quote no values.
          const read =
            ['renderer', 'publisher'].includes(role) && key.startsWith(NODES_PREFIX) ? 'allowed' : 'PermissionDenied';
          expect([key, ...errors]).toEqual([key, read, 'PermissionDenied', 'PermissionDenied', read]);
          if (kind !== 'Roster' || read === 'allowed') continue;
          const paths = [request(`/kv/${key}`), request(`/kv/${key}?history`), request(`/kv/${key}`, 'PUT')];
          expect([key, ...(await Promise.all(paths))]).toEqual([key, 403, 403, 403]);
        }
        if (kind === 'Roster') expect(await request(`/config/${other}-default.json`)).toBe(403);
        for (const line of ['show @@1', 'status @', 'publish @ pool=9 -m x', 'rollback @', 'abort @']) {
          const outcome = await fixture.ctl(
            `config ${line.replace('@', `/config/${other}/`)}`,
            {},
            `${team}-${role}:pw`,
          );
          expect(outcome).toMatchObject({
            stdout: '',
            stderr: expect.stringMatching(`cannot read the .*/config/${other}/`),
          });
        }
      }
    }
  });

  it('names the key that a user is not allowed to write', async () => {
    const { stderr } = await fixture.ctl('config publish /config/web/ pool=9 -m x', {}, 'web-application:pw');
    expect(stderr).toContain('permission denied: cannot write the key "/config/web/pool"');
  });
});

/** Sets up two teams, web and pay, in one cluster. Each has its own users, service, configuration and renderer. */
import { expect } from 'vitest';
import { PRESETS, type Preset } from '../../../model/access/presets.ts';
import { freePort } from '../../support/ports.ts';
import type { TestDeployment } from '../fleet/deployment.ts';

type Team = 'web' | 'pay';

/** Excludes the backup preset, which has no scope and can read all keys. */
const TEAM_PRESETS = PRESETS.filter((preset) => preset !== 'backup');

/** Returns one user per preset at its narrowest scope, plus a viewer and a renderer without `--node`. */
function listUsers(team: Team): Record<string, string> {
  const scope = `--prefix /config/${team} --service ${team}`;
  const nodes: Partial<Record<Preset, string>> = { agent: 'host', renderer: 'proxy', viewer: 'proxy' };
  const narrowest = TEAM_PRESETS.map((preset) => [
    preset,
    `${preset} ${scope}${preset in nodes ? ` --node ${team}-${nodes[preset]}` : ''}`,
  ]);
  return { ...Object.fromEntries(narrowest), 'any-viewer': `viewer ${scope}`, 'any-renderer': `renderer ${scope}` };
}

export const USERS = Object.keys(listUsers('web'));

/** Starts both teams. Everything that a team stores or reports contains `<team>-only`. */
export async function startTeams(fixture: TestDeployment): Promise<void> {
  for (const line of ['user add root:pw', 'auth enable']) await fixture.prepare(line);
  fixture.users = { operator: 'root:pw' };
  await startTeam(fixture, 'web', 'renderer');
  await startTeam(fixture, 'pay', 'any-renderer');
}

async function startTeam(fixture: TestDeployment, team: Team, renderer: string): Promise<void> {
  const run = async (line: string, user = 'root'): Promise<void> => {
    const { code, stderr } = await fixture.ctl(`--command-timeout=30s ${line}`, {}, `${user}:pw`);
    expect(code, `${line}: ${stderr}`).toBe(0);
  };
  for (const [name, flags] of Object.entries(listUsers(team)))
    await run(`user add ${team}-${name}:pw --preset ${flags}`);
  const prefix = `/config/${team}/`;
  await run(`put /_roster/schemas/${prefix} {"description":"${team}-only-schema"}`);
  for (const value of ['old', 'value']) {
    await run(`config publish ${prefix} password=${team}-only-${value} -m ${team}-only-reason`, `${team}-publisher`);
  }

  const common = { name: team, tags: [`${team}-only-tag`], reads: [prefix] };
  const check = { command: ['/bin/sh', '-c', `echo ${team}-only-check; exit 2`], fall: 1, grace: 0 };
  const services = [
    { ...common, id: 'good', port: await freePort() },
    { ...common, id: 'broken', port: await freePort(), check },
  ];
  await fixture.startAgent(`${team}-host`, services, [], `${team}-agent:pw`);

  const node = `${team}-proxy`;
  const resource = (name: string): string =>
    `[template]\nsrc = "t"\ndest = "${fixture.directory}/${team}-${name}.conf"\nkeys = ["${prefix}"]\n`;
  fixture.write(`${node}/templates/t`, `{{getv "${prefix}password"}} {{range service "${team}"}}{{.Port}}{{end}}`);
  fixture.write(`${node}/conf.d/good.toml`, resource('good'));
  fixture.write(`${node}/conf.d/bad.toml`, `${resource('bad')}check_cmd = "cat {{.src}}; exit 1"\n`);
  fixture.users.renderer = `${team}-${renderer}:pw`;
  await fixture.startRenderer(node, 'output');

  await fixture.waitForOutput(`failing ${team}`, new RegExp(`${team}-only-check[^]*${team}-only-value`));
  await fixture.waitForOutput(`service explain ${team}`, /good.conf on \S+ up to date/);
  await fixture.waitForOutput(`node list -w json`, new RegExp(`"uses":\\["${team}"\\]`));
  await fixture.waitForOutput(`config status ${prefix}`, /rejected/);
  await fixture.waitForOutput(`get --prefix /_roster/holds/instances/${team}/`, /good/);
}

/** Sets up two teams, web and pay, in one cluster. Each has its own users, service, configuration and renderer. */
import { expect } from 'vitest';
import { PRESETS, type Preset } from '../../../model/access/presets.ts';
import { freePort } from '../../support/ports.ts';
import type { Site } from '../fleet/site.ts';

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
export async function startTeams(site: Site): Promise<void> {
  for (const line of ['user add root:pw', 'auth enable']) await site.ctl(line);
  site.users = { operator: 'root:pw' };
  await startTeam(site, 'web', 'renderer');
  await startTeam(site, 'pay', 'any-renderer');
}

async function startTeam(site: Site, team: Team, renderer: string): Promise<void> {
  const run = async (line: string, user = 'root'): Promise<void> => {
    const { code, stderr } = await site.ctl(`--command-timeout=30s ${line}`, {}, `${user}:pw`);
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
  await site.agent(`${team}-host`, services, [], `${team}-agent:pw`);

  const node = `${team}-proxy`;
  const resource = (name: string): string =>
    `[template]\nsrc = "t"\ndest = "${site.folder}/${team}-${name}.conf"\nkeys = ["${prefix}"]\n`;
  site.write(`${node}/templates/t`, `{{getv "${prefix}password"}} {{range service "${team}"}}{{.Port}}{{end}}`);
  site.write(`${node}/conf.d/good.toml`, resource('good'));
  site.write(`${node}/conf.d/bad.toml`, `${resource('bad')}check_cmd = "cat {{.src}}; exit 1"\n`);
  site.users.renderer = `${team}-${renderer}:pw`;
  await site.renderer(node, 'output');

  await site.until(`failing ${team}`, new RegExp(`${team}-only-check[^]*${team}-only-value`));
  await site.until(`service explain ${team}`, /good.conf on \S+ up to date/);
  await site.until(`node list -w json`, new RegExp(`"uses":\\["${team}"\\]`));
  await site.until(`config status ${prefix}`, /rejected/);
  await site.until(`get --prefix /_roster/holds/instances/${team}/`, /good/);
}

/** A common interface to the supervisors that can run a command. Each supervisor runs as a real process. */
import { basename, join } from 'node:path';
import type { Client } from '../../../client/index.ts';
import { writeFiles } from '../../ctl/temp-dirs.ts';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { rosterMain } from '../../support/roster.ts';

export interface SupervisorFixture {
  readonly client: Client;
  readonly endpoint: string;
  readonly folder: string;
}

function spawnRoster(args: readonly string[]): TestProcess {
  const child = new TestProcess(process.execPath, [rosterMain, ...args]);
  child.child.stdout!.resume();
  return child;
}

export async function startWrapper(
  fixture: SupervisorFixture,
  flags: readonly string[],
  command: string | readonly string[],
) {
  const prefix = `/${basename(fixture.folder)}/`;
  const change = (value: number) => fixture.client.put(`${prefix}n`, String(value));
  await change(0);
  const argv = typeof command === 'string' ? ['sh', '-c', command] : command;
  return { actor: spawnRoster([...flags, '--endpoints', fixture.endpoint, '--config', prefix, '--', ...argv]), change };
}

export async function startRenderer(
  fixture: SupervisorFixture,
  fields: object,
  { template = '{{getv "/n"}}', mode = '--watch' } = {},
) {
  const { client, endpoint, folder } = fixture;
  const prefix = `/${basename(folder)}`;
  const change = (value: number) => client.put(`${prefix}/n`, String(value));
  const edit = (overrides: object) => {
    const resource = { src: 'out.tmpl', dest: join(folder, 'out'), prefix, keys: ['/n'], ...overrides };
    const lines = Object.entries(resource).map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`);
    return writeFiles(folder, { 'conf.d/out.toml': `[template]\n${lines.join('')}` });
  };
  await Promise.all([change(0), edit(fields), writeFiles(folder, { 'templates/out.tmpl': template })]);
  return { actor: spawnRoster(['confd', mode, '--node', endpoint, '--confdir', folder]), change, edit };
}

/** A common interface to the supervisors that can run a command. Each supervisor runs as a real process. */
import { basename, join } from 'node:path';
import type { Client } from '../../../client/index.ts';
import { write } from '../../ctl/folders.ts';
import { Actor } from '../../e2e/discovery/stage.ts';
import { rosterMain } from '../../support/roster.ts';

export interface Site {
  readonly client: Client;
  readonly endpoint: string;
  readonly folder: string;
}

function startActor(args: readonly string[]): Actor {
  const actor = new Actor(process.execPath, [rosterMain, ...args]);
  actor.child.stdout!.resume();
  return actor;
}

export async function startWrapper(site: Site, flags: readonly string[], command: string | readonly string[]) {
  const prefix = `/${basename(site.folder)}/`;
  const change = (value: number) => site.client.put(`${prefix}n`, String(value));
  await change(0);
  const words = typeof command === 'string' ? ['sh', '-c', command] : command;
  return { actor: startActor([...flags, '--endpoints', site.endpoint, '--config', prefix, '--', ...words]), change };
}

export async function startRenderer(site: Site, fields: object, { template = '{{getv "/n"}}', mode = '--watch' } = {}) {
  const { client, endpoint, folder } = site;
  const prefix = `/${basename(folder)}`;
  const change = (value: number) => client.put(`${prefix}/n`, String(value));
  const edit = (own: object) => {
    const all = { src: 'out.tmpl', dest: join(folder, 'out'), prefix, keys: ['/n'], ...own };
    const lines = Object.entries(all).map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`);
    return write(folder, { 'conf.d/out.toml': `[template]\n${lines.join('')}` });
  };
  await Promise.all([change(0), edit(fields), write(folder, { 'templates/out.tmpl': template })]);
  return { actor: startActor(['confd', mode, '--node', endpoint, '--confdir', folder]), change, edit };
}

/** A renderer that maintains one service's upstream list. Its reload command only records each reload. */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type RunningProgram, startRoster } from '../support/programs.ts';
import { LOCAL_ENDPOINTS } from './cluster.ts';
import { type FleetPlan, INSTANCES_PER_SERVICE, PASSWORD, POPULAR_SERVICE } from './plan.ts';

export interface RenderedProxy extends RunningProgram {
  countReloads(): Promise<number>;
  /** Whether the proxy has loaded every instance with its initial weight. */
  isCurrent(): Promise<boolean>;
}

export async function startProxy({ directory }: FleetPlan): Promise<RenderedProxy> {
  const path = (name: string): string => join(directory, 'confd', name);
  const read = (name: string): Promise<string> => readFile(path(name), 'utf8').catch(() => '');
  for (const name of ['conf.d', 'templates']) await mkdir(path(name), { recursive: true });
  await writeFile(
    path('templates/list.tmpl'),
    `{{range service "${POPULAR_SERVICE}"}}{{.Endpoint}} {{.Weight}}\n{{end}}`,
  );
  const reload = `cd '${path('')}' && echo >> reloads && cp list loaded`;
  await writeFile(
    path('conf.d/list.toml'),
    `[template]\nsrc = "list.tmpl"\ndest = "${path('list')}"\nreload_cmd = "${reload}"\n`,
  );
  const env = { CONFD_NODE: LOCAL_ENDPOINTS.join(','), CONFD_USERNAME: 'root', CONFD_PASSWORD: PASSWORD };
  return {
    ...(await startRoster(['confd', '--watch', '--confdir', path('')], { env, quiet: true })),
    countReloads: async () => (await read('reloads')).length,
    isCurrent: async () => (await read('loaded')).match(/ 1$/gm)?.length === INSTANCES_PER_SERVICE,
  };
}

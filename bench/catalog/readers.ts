/** The processes whose cost is measured: renderers with one template that lists every service, and agents. */
import { statSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { waitUntil } from '../agents/wait-until.ts';
import { steadyPort } from '../support/ports.ts';
import { type RunningProgram, startProgram, startRoster } from '../support/programs.ts';
import { CHANGED_SERVICE, type SyntheticInstance } from './catalog.ts';

export interface RunningReader extends RunningProgram {
  /** Resolves with the `performance.now()` at which the reader's output reflected `instances`. */
  waitFor(instances: readonly SyntheticInstance[]): Promise<number>;
}

/** `directory` is empty, and `endpoint` is the store's. */
export type StartReader = (directory: string, endpoint: string) => Promise<RunningReader>;

const buildGoTemplate = (endpoint: string): string =>
  `{{range services}}upstream {{.Name}} {\n{{range service .Name}}  server ${endpoint};\n{{end}}}\n{{end}}`;

/** Keyed by file name, which selects the language. */
const TEMPLATES = {
  'lb.tmpl': buildGoTemplate('{{.Endpoint}}'),
  'lb.hbs':
    '{{#each (services)}}\nupstream {{this}} {\n{{#service this}}\n  server {{endpoint}};\n{{/service}}\n}\n{{/each}}',
} as const;

const FILE_POLL_MS = 1;

export function createRenderer(checkout: string | undefined, template: keyof typeof TEMPLATES): StartReader {
  return async (directory, endpoint) => {
    const dest = join(directory, 'lb.conf');
    for (const name of ['conf.d', 'templates']) await mkdir(join(directory, name));
    await writeFile(join(directory, 'templates', template), TEMPLATES[template]);
    const resource = `[template]\nsrc = "${template}"\ndest = ${JSON.stringify(dest)}\n`;
    await writeFile(join(directory, 'conf.d', 'lb.toml'), resource);
    const flags = ['--watch', '--confdir', directory, '--endpoints', endpoint, '--log-level', 'error'];
    const program = await startRoster(['confd', ...flags], { checkout });
    return { ...program, waitFor: (instances) => waitForFile(dest, instances) };
  };
}

export function createConsulTemplate(executable: string): StartReader {
  return async (directory, endpoint) => {
    const [src, dest] = [join(directory, 'lb.ctmpl'), join(directory, 'lb.conf')];
    // Consul also lists itself as a service.
    const template = buildGoTemplate('{{.Address}}:{{.Port}}').replace('upstream', '{{if ne .Name "consul"}}upstream');
    await writeFile(src, `${template}{{end}}`);
    const flags = ['-template', `${src}:${dest}`, '-consul-addr', endpoint, '-log-level', 'err'];
    return { ...(await startProgram(executable, flags)), waitFor: (instances) => waitForFile(dest, instances) };
  };
}

/** Compares only the size, because reading a large file would take CPU time from the renderer. */
async function waitForFile(path: string, instances: readonly SyntheticInstance[]): Promise<number> {
  let bytes = 0;
  for (const name of new Set(instances.map(({ service }) => service))) bytes += `upstream ${name} {\n}\n`.length;
  for (const { address, port } of instances) bytes += `  server ${address}:${port};\n`.length;
  const isComplete = (): boolean => statSync(path, { throwIfNoEntry: false })?.size === bytes;
  await waitUntil(`${bytes} bytes in ${path}`, isComplete, FILE_POLL_MS);
  return performance.now();
}

/** The agent serves one blocking query for the changed service. */
export function createAgent(checkout: string | undefined): StartReader {
  return async (_directory, endpoint) => {
    const api = `127.0.0.1:${await steadyPort()}`;
    const flags = ['--no-docker', '--hostname', 'bench', '--ip', '127.0.0.1', '--api', api, '--log-level', 'error'];
    const program = await startRoster(['registrator', ...flags, '--endpoints', endpoint], { checkout });
    let index = '0';
    const waitFor = async (instances: readonly SyntheticInstance[]): Promise<number> => {
      const count = instances.filter(({ service }) => service === CHANGED_SERVICE).length;
      let receivedMs = 0;
      await waitUntil(`${count} instances of ${CHANGED_SERVICE} from the agent`, async () => {
        const url = `http://${api}/v1/health/service/${CHANGED_SERVICE}?index=${index}&wait=30s`;
        const response = await fetch(url).catch(() => undefined);
        const text = await response?.text();
        receivedMs = performance.now();
        if (!response?.ok) return false;
        index = response.headers.get('x-consul-index')!;
        return (JSON.parse(text!) as unknown[]).length === count;
      });
      return receivedMs;
    };
    return { ...program, waitFor };
  };
}

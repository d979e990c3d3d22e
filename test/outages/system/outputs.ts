/** The real outputs: a rendered template, DNS and `client.resolve`. */
import { Service } from '../../../client/discovery/service.ts';
import { Mirror } from '../../../confd/keys/mirror.ts';
import { Reader as KeyReader } from '../../../confd/keys/reader.ts';
import { compileTemplate } from '../../../confd/templates/template-engine.ts';
import { RosterError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/host/wait.ts';
import { Catalog } from '../../../registrator/catalog/catalog.ts';
import { Zone } from '../../../registrator/dns/zone.ts';
import { defaultLayouts } from '../../../registrator/write/layouts.ts';
import { SIMULATED_DIRECTORY } from '../platform/files.ts';
import { type Output, SERVICES } from './reader.ts';

const QUERY_INTERVAL_MS = 250;
const RETRY_MS = 1_000;
/** In an encoded SRV record: after the name, type, class, TTL, length, priority and weight. */
const SRV_PORT_OFFSET = 16;
const NO_NAMES = { addresses: () => [], services: () => [] };

const RESOURCES = [...SERVICES.map((name) => [name, `/services/${name}`] as const), ['lock', '/locks'] as const].map(
  ([name, scope]) => {
    const text = `{{range gets "${scope}/*"}}server {{.Value}};\n{{end}}`;
    return { name, scope, template: compileTemplate(`${name}.tmpl`, Buffer.from(text), 'go') };
  },
);

/** Renders after every change. The real renderer batches changes, so it writes only some of these states. */
const renderer: Output = ({ client, log, storage, show }) => {
  const options = { watch: true, hold: { storage } };
  const mirror = new Mirror(client, log, options);
  const { signal } = new AbortController();
  const render = () => {
    for (const { name, scope, template } of RESOURCES) {
      void mirror.snapshot([scope], signal, (tree) => {
        const text = template.render(new KeyReader(tree, '', [scope]), { names: NO_NAMES, now: new Date() }).toString();
        show(
          name,
          Array.from(text.matchAll(/:(\d+);/g), ([, port]) => Number(port)),
        );
      });
    }
  };
  mirror.onChange(() => setImmediate(render));
  mirror.setScopes(RESOURCES.map(({ scope }) => scope));
  render();
  return () => mirror.freshness;
};

const dns: Output = ({ client, log, storage, show }) => {
  const catalog = new Catalog(client, defaultLayouts(), log, { hold: { storage } });
  const zone = new Zone({ domain: 'roster', catalog, ownAddress: () => undefined });
  const query = async (name: string) => {
    const question = { name: `${name}.service.roster`, type: 'SRV' };
    await zone.prepare(question.name);
    const { rcode, answers } = zone.answer(question);
    if (rcode !== 'SERVFAIL')
      show(
        name,
        answers.map((record) => record.readUInt16BE(SRV_PORT_OFFSET)),
      );
  };
  const queryAll = () => void Promise.all(SERVICES.map(query));
  catalog.onChange(() => setImmediate(queryAll));
  catalog.start();
  setInterval(queryAll, QUERY_INTERVAL_MS);
  return () => catalog.freshness;
};

const resolve: Output = ({ client, show }) => {
  const services = new Map<string, Service>();
  const subscribe = async (name: string): Promise<void> => {
    try {
      // This is `client.resolve` without its dynamic import, which would take real time.
      const service = await new Service(client, name, { snapshot: `${SIMULATED_DIRECTORY}/${name}.json` }).start();
      const report = () =>
        show(
          name,
          service.value.map(({ port }) => port),
        );
      services.set(name, service.on('change', report));
      report();
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      void sleep(RETRY_MS).then(() => subscribe(name));
    }
  };
  for (const name of SERVICES) void subscribe(name);
  return (name) => services.get(name)?.freshness;
};

export const OUTPUTS = { renderer, dns, resolve };

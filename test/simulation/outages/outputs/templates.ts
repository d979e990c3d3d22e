/**
 * Templates that are rendered after every change. The real renderer batches changes, so it writes only a subset of
 * these states.
 */
import { KeyTree } from '../../../../confd/keys/key-tree.ts';
import { Mirror } from '../../../../confd/keys/mirror.ts';
import { TrackingReader } from '../../../../confd/keys/reader.ts';
import { ServiceCatalog } from '../../../../confd/services/service-catalog.ts';
import { ServiceReader } from '../../../../confd/services/service-reader.ts';
import { compileTemplate } from '../../../../confd/templates/template-engine.ts';
import {
  coalesce,
  type Output,
  type Program,
  type Query,
  SERVICE_QUERIES,
  TAG_QUERIES,
  TENANT_SERVICE,
  ZONE_QUERIES,
} from './output.ts';

const NAMES = { addresses: () => [], services: () => [] };
const NEVER_ABORTED = new AbortController().signal;

const compile = (text: string) => compileTemplate('upstream.tmpl', Buffer.from(text), 'go');
const parsePorts = (file: Buffer): number[] =>
  Array.from(file.toString().matchAll(/:(\d+);/g), ([, port]) => Number(port));

const GETS_OUTPUT: Output = {
  name: 'gets',
  queries: [...SERVICE_QUERIES, { service: 'lock' }],
  weights: 'hidden',
  unmarkedPolicy: 'retain',
  isFile: true,
};
const KEY_RESOURCES = GETS_OUTPUT.queries.map((query) => {
  const scope = query.service === 'lock' ? '/locks' : `/services/${query.service}`;
  return { query, scope, template: compile(`{{range gets "${scope}/*"}}server {{.Value}};\n{{end}}`) };
});

export const KEY_RENDERER: Program = {
  name: 'keys',
  outputs: [GETS_OUTPUT],
  seesAllServices: true,
  start({ client, log, storage, reportResult }) {
    const mirror = new Mirror(client, log, { watch: true, hold: { storage } });
    const render = () => {
      for (const { query, scope, template } of KEY_RESOURCES) {
        void mirror.snapshot([scope], NEVER_ABORTED, (tree) => {
          reportResult(
            GETS_OUTPUT,
            query,
            parsePorts(template.render(new TrackingReader(tree, '', [scope]), { names: NAMES, now: new Date() })),
          );
        });
      }
    };
    mirror.onChange(coalesce(render));
    mirror.setScopes([...KEY_RESOURCES.map(({ scope }) => scope), `/services/${TENANT_SERVICE}`]);
    render();
    return () => mirror.freshness;
  },
};

const SERVICE_OUTPUT: Output = {
  name: 'service',
  queries: [...SERVICE_QUERIES, ...TAG_QUERIES, ...ZONE_QUERIES],
  weights: 'shown',
  unmarkedPolicy: 'retain',
  isFile: true,
};
const SERVICE_RESOURCES = [...SERVICE_OUTPUT.queries, { service: TENANT_SERVICE }].map((query: Query) => {
  const { service, tag, zone } = query;
  const call = `service "${tag === undefined ? '' : `${tag}.`}${service}"${zone === undefined ? '' : ` "zone=${zone}"`}`;
  return { query, template: compile(`{{range ${call}}}server {{.Address}}:{{.Port}};\n{{end}}`) };
});

export const SERVICE_RENDERER: Program = {
  name: 'renderer',
  outputs: [SERVICE_OUTPUT],
  seesAllServices: true,
  start({ client, log, storage, reportResult }) {
    const render = coalesce(() => {
      let isIncomplete = false;
      for (const { query, template } of SERVICE_RESOURCES) {
        const keys = new TrackingReader(new KeyTree(), '', []);
        const services = new ServiceReader(catalog, keys, true);
        try {
          const file = template.render(keys, { names: NAMES, now: new Date(), services });
          if (!services.isIncomplete) reportResult(SERVICE_OUTPUT, query, parsePorts(file));
        } catch (error) {
          // The previous file is left unchanged.
          if (!String(error).includes('permission denied')) throw error;
        }
        isIncomplete ||= services.isIncomplete;
      }
      if (!isIncomplete || isLoading) return;
      isLoading = true;
      void catalog.load(NEVER_ABORTED).then(renderLoaded);
    });
    let isLoading = false;
    const renderLoaded = () => {
      isLoading = false;
      render();
    };
    const catalog = new ServiceCatalog({ client, hold: { storage } }, log, {
      onImmediateChange() {},
      onChange: render,
    });
    render();
    return () => catalog.freshness;
  },
};

/** Setting a field to its documented default is the same as omitting it. */
import { stringify } from 'smol-toml';
import { expect, it } from 'vitest';
import { parseResources } from '../../../../confd/resources/template-resource.ts';
import { type CheckContext, makeCheck } from '../../../../health-checks/definition.ts';
import { DEFAULT_STATUS_RANGES, formatStatuses } from '../../../../health-checks/statuses.ts';
import type { FieldTable } from '../../../../packaging/docgen/fields/field.ts';
import { SHARED_TABLE, TEMPLATE_TABLE } from '../../../../packaging/docgen/fields/resource-fields.ts';
import { CHECK_TABLE, SERVICE_TABLE } from '../../../../packaging/docgen/fields/service-fields.ts';
import { buildService } from '../../../../registrator/definitions/native/defined-service.ts';
import { parseServiceDefinition } from '../../../../registrator/definitions/native/definition.ts';

const web = { name: 'web', id: 'a', ip: '10.0.0.1', port: 80 };

function listDefaults({ fields }: FieldTable) {
  return Object.entries(fields).flatMap(([name, { default: value }]) => (value === undefined ? [] : { name, value }));
}

function parseResource(data: object) {
  return parseResources('a.toml', stringify(data), { templateDir: '/', prefix: '', prefixMode: 'replace' });
}

it.each(listDefaults(SERVICE_TABLE))('a service defaults to $name = $value', ({ name, value }) => {
  const context = { hostname: 'h', tags: [], ownAddress: () => undefined };
  const build = (fields: object) => buildService(parseServiceDefinition({ ...web, ...fields }, ''), '', '', context);
  expect(build({ [name]: value })).toEqual(build({}));
});

it.each(listDefaults(CHECK_TABLE))('a check defaults to $name = $value', ({ name, value }) => {
  const build = (fields: object) => {
    const { check } = parseServiceDefinition({ ...web, check: { http: '/', ...fields } }, '');
    const { probe, ...timing } = makeCheck(check![0]!, web, {} as CheckContext);
    // The text names the status codes whenever they are explicit.
    const text = probe.text.replace(` for status ${formatStatuses(DEFAULT_STATUS_RANGES)}`, '');
    return { ...timing, text, details: probe.details };
  };
  expect(build({ [name]: value })).toEqual(build({}));
});

/** Returns reload fields with which the named field takes effect. */
function chooseReload(name: string): object {
  if (name === 'reload_signal_scope') return { exec_cmd: 'a', reload_signal: 'HUP' };
  return { reload_cmd: 'a', confirm_reload: 'nginx', max_parallel: 1 };
}

const files = { src: 'a', dest: '/b', keys: ['/config'] };

it.each(listDefaults(TEMPLATE_TABLE))('a template defaults to $name = $value', ({ name, value }) => {
  const template = { ...files, ...chooseReload(name) };
  expect(parseResource({ template: { ...template, [name]: value } })).toEqual(parseResource({ template }));
});

it.each(listDefaults(SHARED_TABLE))('a resource file defaults to $name = $value', ({ name, value }) => {
  const file = { ...chooseReload(name), template: files };
  expect(parseResource({ ...file, [name]: value })).toEqual(parseResource(file));
});

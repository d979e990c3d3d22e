import { expect, it, vi } from 'vitest';
import type { CheckContext } from '../../../../health-checks/definition.ts';
import { listLabelEntries } from '../../../../packaging/docgen/fields/label-page.ts';
import {
  ANNOTATIONS,
  ATTRIBUTE_SETTINGS,
  CHECK_SETTINGS,
  DEPENDENCY_SETTINGS,
  REGISTRATION_SETTINGS,
} from '../../../../packaging/docgen/fields/label-settings.ts';
import { buildChecksFromSettings } from '../../../../registrator/definitions/labels/checks.ts';
import { RESERVED_KEYS } from '../../../../registrator/definitions/labels/naming.ts';
import { LABEL_PREFIX, readPortSettings } from '../../../../registrator/definitions/labels/settings.ts';
import { INTERPRETED_ATTRIBUTES } from '../../../../registrator/definitions/labels/variables.ts';
import { isContainerSetting, REGISTER_ANNOTATION } from '../../../../registrator/sources/kubernetes/instances.ts';

const listKeys = (table: object): Set<string> => new Set(Object.keys(table));

it('documents exactly the settings that do not become attributes', () => {
  expect(listKeys(REGISTRATION_SETTINGS)).toEqual(RESERVED_KEYS);
});

it('documents exactly the attributes that Roster interprets', () => {
  expect(listKeys({ ...ATTRIBUTE_SETTINGS, ...DEPENDENCY_SETTINGS })).toEqual(INTERPRETED_ATTRIBUTES);
});

it('documents exactly the check settings that the parser reads', () => {
  const target = { name: 'web', id: 'a', ip: '10.0.0.1', port: 80 };
  const context = { heartbeats: { probe: vi.fn() } } as unknown as CheckContext;
  // Some settings are read only if another is set, and some only if it is not.
  const read = ['', ...Object.keys(CHECK_SETTINGS)].flatMap((key) => {
    const value = /status/.test(key) ? '200' : /rise|fall/.test(key) ? '1' : '1000';
    const settings = readPortSettings([`SERVICE_${key}=${value}`], {}, 80, 'tcp');
    const get = vi.spyOn(settings, 'get');
    buildChecksFromSettings(settings, target, context, vi.fn());
    return get.mock.calls.flat();
  });
  expect(new Set(read)).toEqual(listKeys(CHECK_SETTINGS));
});

it('documents exactly the annotations that apply to Kubernetes Services', () => {
  const shared = [...RESERVED_KEYS].filter((key) => !isContainerSetting(key));
  expect(listKeys(ANNOTATIONS)).toEqual(new Set([REGISTER_ANNOTATION.slice(LABEL_PREFIX.length), ...shared]));
});

it('spells each label so that the parser recognizes it', () => {
  const labels = Object.fromEntries(listLabelEntries().map(({ name }) => [name, '']));
  expect([...readPortSettings([], labels, 80, 'tcp').keys()]).toEqual(
    expect.arrayContaining(Object.keys({ ...REGISTRATION_SETTINGS, ...ATTRIBUTE_SETTINGS, ...CHECK_SETTINGS })),
  );
});

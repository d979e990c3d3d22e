import * as fc from 'fast-check';
import { stringify as toToml } from 'smol-toml';
import { describe, expect, it } from 'vitest';
import { stringify as toYaml } from 'yaml';
import { isViolation } from '../../../../lib/formats/schema/verdict.ts';
import { type FieldTable, listAliases } from '../../../../packaging/docgen/fields/field.ts';
import { SHARED_TABLE, TEMPLATE_TABLE } from '../../../../packaging/docgen/fields/resource-fields.ts';
import { ADDRESS_TABLE, CHECK_TABLE, SERVICE_TABLE } from '../../../../packaging/docgen/fields/service-fields.ts';
import { IGNORED_FIELDS, NO_OP_FIELDS, PROBES } from '../../../../registrator/definitions/native/definition.ts';
import { parseDefinitionsWithSchema, parseResourcesWithSchema, validateResource, validateService } from './schemas.ts';

type Table = Record<string, unknown>;

const web = { name: 'web', port: 80 };
const files = { src: 'a', dest: '/b/{{name}}' };
const settings = { templateDir: '/', prefix: '', prefixMode: 'replace', preview: true } as const;

/** Values at the edges of every field's type. */
const VALUES: readonly unknown[] = [
  [true, false, 0, 1, 100, 204, 420, 1_000, 65_535, 1.5, -1],
  ['', 'true', 'false', 'null', '0', '1', '080', '1.10', '1000', 'web', ' web ', 'a,b', 'none', 'UDP', 'HUP'],
  ['10 s', '1m30s', '50%', '0644', '0o600', '200-299', '10.0.0.1', '::1', 'db:80', '[::1]:80', '/up'],
  ['http://a/', ' http://a/b c', 'up', 'warning', 'go', 'join', 'group', 'nginx', 'status', 'json'],
  [[], ['a'], ['/a', '1.10', 'true'], [1], {}, { a: 'b' }, { a: 1, b: true }, { a: ['b', '1'] }],
  [{ lan: { Address: 'a', PORT: '81' } }, { tcp: true }, [{ TCP: 'true' }, { args: ['a'] }]],
].flat();

const toPascalCase = (name: string): string => name.replace(/(?:^|_)(.)/g, (_, letter: string) => letter.toUpperCase());

/** Generates the fields in `required` and up to four others, in any spelling, with values of the parser's types. */
function generateTable(table: FieldTable, required: readonly string[], optional: readonly string[]) {
  const spellings = [(name: string) => name, (name: string) => name.toUpperCase()];
  if (table.aliases !== undefined) spellings.push(toPascalCase);
  const generateField = (name: string): fc.Arbitrary<[string, unknown]> => {
    const names = [name, ...listAliases(table, name)].flatMap((each) => spellings.map((spell) => spell(each)));
    const values = VALUES.filter((value) => table.shape[name]?.safeParse(value).success ?? true);
    return fc.tuple(fc.constantFrom(...names), fc.constantFrom(...values));
  };
  const fields = new Map([...required, ...optional].map((name) => [name, generateField(name)]));
  return fc
    .subarray([...optional], { maxLength: 4 })
    .chain((names) => fc.tuple(...[...new Set([...required, ...names])].map((name) => fields.get(name)!)))
    .map((entries): Table => Object.fromEntries(entries));
}

/** Returns whether the parser accepts the file. Only a failed schema assertion is thrown. */
function isAccepted(parse: () => boolean): boolean {
  try {
    return parse();
  } catch (error) {
    if (['DefinitionError', 'ResourceError'].includes((error as Error).name)) return false;
    throw error;
  }
}

/** Also tries YAML without quotes, whose scalars an editor types differently from the agent. */
function checkServiceFile(data: unknown): boolean {
  const texts = { json: JSON.stringify(data), yaml: toYaml(data), yml: toYaml(data).replace(/"([\w.]+)"/g, '$1') };
  return Object.entries(texts)
    .map(([format, text]) => isAccepted(() => parseDefinitionsWithSchema(`a.${format}`, text).errors.length === 0))
    .includes(true);
}

function checkResourceFile(data: Table): boolean {
  return isAccepted(() => parseResourcesWithSchema('a.toml', toToml(data), settings).length > 0);
}

const LEVELS = [
  { table: SERVICE_TABLE, validate: validateService, wrap: (fields: Table) => ({ service: [{ ...web, ...fields }] }) },
  {
    table: CHECK_TABLE,
    validate: validateService,
    wrap: (fields: Table) => {
      const probe = PROBES.some((name) => name in fields) ? {} : { tcp: true };
      return { service: { ...web, check: [{ ...probe, ...fields }] } };
    },
  },
  {
    table: ADDRESS_TABLE,
    validate: validateService,
    wrap: (fields: Table) => ({ service: { ...web, addresses: { lan: { address: 'a', ...fields } } } }),
  },
  {
    table: TEMPLATE_TABLE,
    validate: validateResource,
    wrap: (fields: Table) => ({ template: [{ ...files, ...fields }] }),
  },
  { table: SHARED_TABLE, validate: validateResource, wrap: (fields: Table) => ({ ...fields, template: files }) },
];

describe.each(LEVELS)('the schema for $table.scope', ({ table, validate, wrap }) => {
  const listValidValues = (name: string): unknown[] =>
    VALUES.filter((value) => table.shape[name]!.safeParse(value).success);

  it("accepts every value of each field's type", () => {
    for (const name of Object.keys(table.shape)) {
      expect(listValidValues(name), name).not.toEqual([]);
      for (const value of listValidValues(name)) expect(validate(wrap({ [name]: value })), name).toBe('fits');
    }
  });

  it('rejects a misspelling of each field', () => {
    for (const name of Object.keys(table.shape)) {
      for (const typo of [`${name}x`, `x${name}`, name.slice(1)]) {
        expect(isViolation(validate(wrap({ [typo]: listValidValues(name)[0] }))), typo).toBe(true);
      }
    }
  });

  it('rejects a value of the wrong type in each field', () => {
    for (const name of Object.keys(table.shape)) expect(isViolation(validate(wrap({ [name]: [[]] }))), name).toBe(true);
  });
});

describe('the service schema', () => {
  it.each([
    ['a misspelled top-level field', { servcie: [web] }],
    ['a misspelled field beside the services', { service: [web], servcies: [] }],
    ['a misspelled field in a bare service', { ...web, tgas: [] }],
    ['a misspelled field in a bare list', [{ ...web, tgas: [] }]],
    ['a missing port', { service: { name: 'web' } }],
    ['a check without a probe', { ...web, check: { interval: '1s' } }],
    ['a check with two probes', { ...web, check: { tcp: true, Args: ['a'] } }],
  ])('rejects %s', (_what, data) => expect(isViolation(validateService(data))).toBe(true));

  it('never rejects a file that the agent accepts', async () => {
    const ignored = [...IGNORED_FIELDS, ...NO_OP_FIELDS];
    const options = Object.keys(CHECK_TABLE.shape).filter((name) => !PROBES.some((probe) => probe === name));
    const check = fc.oneof(...PROBES.map((probe) => generateTable(CHECK_TABLE, [probe], [...options, ...ignored])));
    const fields = Object.keys(SERVICE_TABLE.shape).filter((name) => name !== 'check');
    const service = fc
      .tuple(generateTable(SERVICE_TABLE, ['name', 'port'], [...fields, ...ignored]), fc.oneof(check, fc.array(check)))
      .map(([own, checks]) => ({ ...own, checks }));
    const content = fc.oneof(service, fc.array(service, { maxLength: 2 }));
    const file = fc.oneof(content, fc.dictionary(fc.constantFrom('service', 'Services'), content));
    const accepted = (await fc.sample(file, { numRuns: 150 })).filter(checkServiceFile);
    expect(accepted.length).toBeGreaterThan(50);
  });
});

describe('the resource schema', () => {
  it.each([
    ['a misspelled table', { tempalte: files }],
    ['a misspelled field in a single table', { template: { ...files, kyes: [] } }],
    ['a missing destination', { template: { src: 'a' } }],
  ])('rejects %s', (_what, data) => expect(isViolation(validateResource(data))).toBe(true));

  it('never rejects a file that the renderer accepts without unknown fields', async () => {
    const template = generateTable(TEMPLATE_TABLE, ['src', 'dest'], Object.keys(TEMPLATE_TABLE.shape));
    const shared = fc.oneof(fc.constant({}), generateTable(SHARED_TABLE, [], Object.keys(SHARED_TABLE.shape)));
    const file = fc
      .tuple(shared, fc.constantFrom('template', 'Template'), fc.oneof(template, fc.array(template, { maxLength: 2 })))
      .map(([above, name, tables]) => ({ ...above, [name]: tables }));
    expect((await fc.sample(file, { numRuns: 500 })).filter(checkResourceFile).length).toBeGreaterThan(50);
  });
});

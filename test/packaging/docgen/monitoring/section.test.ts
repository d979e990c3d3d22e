import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { METRIC_NOTES } from '../../../../packaging/docgen/monitoring/metrics.ts';
import { HTTP_CODES, REMEDIES } from '../../../../packaging/docgen/monitoring/remedies.ts';
import { generateMonitoring } from '../../../../packaging/docgen/monitoring/section.ts';

const { files, entries } = await generateMonitoring();
const readPage = (name: string): string => files.find(({ path }) => path.endsWith(`/${name}.md`))!.text;
const listNames = (kind: string): string[] => entries.filter((entry) => entry.kind === kind).map(({ name }) => name);

it('has notes only for metrics that exist', () => {
  expect(listNames('metric')).toEqual(expect.arrayContaining(Object.keys(METRIC_NOTES)));
});

it('lists every alert, without template syntax', () => {
  const rules = readFileSync('packaging/monitoring/roster-rules.yaml', 'utf8');
  expect(listNames('alert')).toEqual(rules.match(/(?<=- alert: )\w+/g));
  expect(readPage('alerts')).not.toContain('{{');
});

it('lists every error code once, with its message and status', () => {
  const page = readPage('errors');
  for (const code of Object.keys(REMEDIES)) expect(page.split(`\n| \`${code}\` |`), code).toHaveLength(2);
  expect(page).toContain('| `NoLeader` | `etcdserver: no leader` | UNAVAILABLE | Run `rosterctl doctor`');
});

it('lists exactly the codes that the HTTP API adds', () => {
  const source = ['server/api/kv', 'server/api/spring']
    .flatMap((directory) => readdirSync(directory).map((name) => readFileSync(`${directory}/${name}`, 'utf8')))
    .join('');
  const codes = new Set(source.match(/(?<=\bcode: '|badRequest\(\s*')\w+/g));
  expect([...codes].filter((code) => !(code in REMEDIES)).sort()).toEqual(Object.keys(HTTP_CODES).sort());
});

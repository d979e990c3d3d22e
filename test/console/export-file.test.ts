import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { formatExportFile, parseExportFile } from '../../console/store/export-file.ts';
import { toByteString } from '../../core/util/bytes.ts';
import { EXPORT_FOOTER, formatExportEntry, formatExportHeader } from '../../ctl/commands/import-export/export-text.ts';

const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 12 }),
  fc.string({ unit: 'binary', maxLength: 12 }).map((text) => Buffer.from(text)),
  fc.constantFrom('base64:', 'a\nb\n', 'a\n', '\n', '\0', '{}').map((text) => Buffer.from(text)),
);
const createPair = (key: Uint8Array, value: Uint8Array) => ({
  key: toByteString(key),
  value: toByteString(value),
  lease: '0',
  createRevision: 1,
  modRevision: 1,
  version: 1,
});

it('console exports match rosterctl exports and round-trip unchanged', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(bytes, bytes), { maxLength: 5 }), (entries) => {
      const pairs = entries.map(([key, value]) => createPair(key, value));
      const file = formatExportFile('', pairs);
      const expected = pairs.map(({ key }, i) =>
        formatExportEntry(
          { key, value: entries[i]![1], lease: 0n, create_revision: 1, mod_revision: 1, version: 1 },
          i === 0,
        ),
      );
      expect(file).toBe(formatExportHeader('') + expected.join('') + EXPORT_FOOTER);
      const names = new Map(pairs.map(({ key, value }) => [key, value]));
      expect(new Map(parseExportFile(file).map(({ key, value }) => [key, value]))).toEqual(names);
    }),
  );
});

it('reads /kv/ responses and plain objects, and explains why other files are invalid', () => {
  expect(parseExportFile('{"kvs":[{"key":"/w==","keyEncoding":"base64","value":"1"}]}')).toEqual([
    { key: '\xff', value: '1' },
  ]);
  expect(parseExportFile('{"a":"x","b":{"c":1}}')).toEqual([
    { key: 'a', value: 'x' },
    { key: 'b', value: '{"c":1}' },
  ]);
  const errors = {
    '{': /^the file is not valid JSON/,
    '7': /^expected a rosterctl export file/,
    '[{"key":""}]': 'entry 1 must have the string fields "key" and "value"',
    '{"rosterExport":2}': 'the file was exported by a newer version of rosterctl',
    '{"rosterExport":1,"keys":{"a":{"value":"1","lease":"5","ttl":9}}}': /^a has a lease/,
    '{"rosterExport":1,"keys":{"a":{"base64":"%"}}}': 'a: invalid base64',
  };
  for (const [text, error] of Object.entries(errors)) expect(() => parseExportFile(text), text).toThrow(error);
});

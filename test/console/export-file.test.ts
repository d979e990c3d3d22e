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
    fc.asyncProperty(
      fc.uniqueArray(
        fc.tuple(
          bytes.filter((key) => key.length > 0),
          bytes,
        ),
        { maxLength: 5, selector: ([key]) => toByteString(key) },
      ),
      async (entries) => {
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
        expect(new Map((await parseExportFile(file)).map(({ key, value }) => [key, value]))).toEqual(names);
      },
    ),
  );
});

it('reads /kv/ responses and plain objects, and explains why other files are invalid', async () => {
  expect(await parseExportFile('{"kvs":[{"key":"/w==","keyEncoding":"base64","value":"1"}]}')).toEqual([
    { key: '\xff', value: '1' },
  ]);
  expect(await parseExportFile('{"a":"x","b":{"c":1}}')).toEqual([
    { key: 'a', value: 'x' },
    { key: 'b', value: '{"c":1}' },
  ]);
  const errors = {
    '{': /^line 1, column 2: expected a name/,
    '7': 'expected { at the start of the file',
    '[{"key":""}]': 'entry 1 must have the string fields "key" and "value"',
    '{"rosterExport":2}': 'unsupported format version 2',
    '{"rosterExport":1,"keys":{"a":{"value":"1","lease":"5","ttl":9}}}': 'the key has a lease',
    '{"rosterExport":1,"keys":{"a":{"base64":"%"}}}': 'invalid base64',
    '{"rosterExport":1,"keys":{"a":"1","a":"2"}}': 'duplicate key',
  };
  for (const [text, error] of Object.entries(errors)) await expect(parseExportFile(text), text).rejects.toThrow(error);
});

it('keeps every digit of the numbers in a plain object', async () => {
  const entries = await parseExportFile(
    '{"a": 12345678901234567890, "b": 1.10, "c": {"2": [9007199254740993, "é\\n"], "1": null}}',
  );
  expect(entries.map(({ value }) => Buffer.from(value, 'latin1').toString())).toEqual([
    '12345678901234567890',
    '1.10',
    '{"2":[9007199254740993,"é\\n"],"1":null}',
  ]);
});

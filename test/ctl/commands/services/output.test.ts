import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { describeUnreachable } from '../../../../ctl/commands/services/unreachable.ts';
import { type Column, formatColumns } from '../../../../ctl/output/columns.ts';
import { buildFleet } from '../../../../model/fleet/fleet.ts';
import { parseFleetKey } from '../../../../model/fleet/records.ts';
import { buildProcessKeys } from '../../../model/fleet/keys.ts';

const COLUMNS: Column<string[]>[] = ['ID', 'NODE', 'ADDRESS', 'TAGS', 'DETAIL'].map((title, index) => ({
  title,
  cell: (row) => row[index],
  isOptional: index > 0,
}));

it('fits a table in 80 columns without truncating an ID or emitting a control character', async () => {
  const unit = fc.constantFrom('a', 'b', ' ', '\u001b', '\n', '\u009b', '\u202e');
  const text = (maxLength: number) => fc.string({ unit, maxLength, size: 'max' });
  const row = fc.tuple(
    fc.stringMatching(/^[a-z:\d]{1,60}$/, { size: 'max' }),
    text(30),
    text(45),
    text(100),
    text(300),
  );
  await fc.assert(
    fc.property(fc.array(row, { minLength: 1 }), (rows) => {
      const lines = formatColumns(COLUMNS, rows, 80);
      expect(lines.filter((line) => line.length > 80 || /[^ -~]/.test(line))).toEqual([]);
      expect(rows.filter(([id]) => !lines.some((line) => line.startsWith(id)))).toEqual([]);
      expect(formatColumns(COLUMNS, rows, Number.POSITIVE_INFINITY)).toHaveLength(rows.length + 1);
    }),
  );
});

it('reports the minimum time a node has been unreachable, and whether other processes remain', () => {
  const describe = (keys: Record<string, string>, seconds: number) => {
    const records = Object.entries(keys).flatMap(([key, value]) => parseFleetKey({ key, value, lease: '1' }) ?? []);
    return describeUnreachable(buildFleet(records).nodes[0]!, seconds);
  };
  const vanished = buildProcessKeys('a', { instances: 15, services: { web: 15 } }, false);
  expect(describe(vanished, 779)).toBe('unreachable for at least 12m (had 15 instances)');
  expect(describe({ ...vanished, ...buildProcessKeys('a', {}, true, 'other') }, 0)).toBe(
    '1 of 2 processes unreachable (had 15 instances)',
  );
});

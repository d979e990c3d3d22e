import { expect, it } from 'vitest';
import { redactArguments, redactFlagValue } from '../../../server/config/secrets.ts';

it('redacts passwords in every flag syntax', () => {
  const args = [
    'serve',
    '--name',
    'a',
    '--discovery-password',
    'S1',
    '-discovery-password=S2',
    '--enable-pprof',
    '--discovery-user=u:S3',
    '--discovery-user',
    'u:S4',
    '--discovery-password',
    '--name',
    '--data-dir=d',
  ];
  expect(redactArguments(args)).toEqual([
    'serve',
    '--name',
    'a',
    '--discovery-password',
    '(hidden)',
    '-discovery-password=(hidden)',
    '--enable-pprof',
    '--discovery-user=u:(hidden)',
    '--discovery-user',
    'u:(hidden)',
    '--discovery-password',
    '(hidden)',
    '--data-dir=d',
  ]);
});

it('redacts the arguments of an embedding application that are not member flags', () => {
  expect(redactArguments(['run', '--api-key=S1', '--db', 'S2', '-x', '--toString', '__proto__'])).toEqual(
    Array(7).fill('(hidden)'),
  );
});

it('shows an empty password as empty', () => {
  expect(redactFlagValue('discovery-password', '')).toBe('');
});

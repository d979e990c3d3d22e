import { expect, it } from 'vitest';
import {
  formatDetails,
  formatSentence,
  readProse,
  readUsage,
  splitDefault,
} from '../../../../packaging/docgen/commands/help-text.ts';

const HELP = `usage: roster tls ca [flags]
       roster tls client USER... [flags]

Creates certificates, as in
this example:
  roster tls ca

Flags for all:
  --dir 'tls'
        directory for the
        certificates
`;

it('formats flags, environment variables and URLs as code, and escapes the rest', () => {
  expect(formatSentence('like --ca-file or $ETCD_CA, for <name> at https://a:1/b')).toBe(
    'Like `--ca-file` or `$ETCD_CA`, for \\<name> at `https://a:1/b`.',
  );
  expect(formatSentence('etcd feature gates')).toBe('etcd feature gates.');
});

it('separates only a trailing default', () => {
  expect(splitDefault('node ID (default: the hostname)')).toEqual({ text: 'node ID', note: 'the hostname' });
  expect(splitDefault('port (default: $PORT); 0 picks one').note).toBeUndefined();
});

it('finds the usage lines of a subcommand, and rejects an unknown one', () => {
  expect(readUsage(HELP, 'roster tls ca')).toEqual(['roster tls ca [flags]']);
  expect(() => readUsage(HELP, 'roster tls c')).toThrow('no usage line for roster tls c');
});

it('keeps prose and examples, but not flag lists', () => {
  expect(formatDetails(readProse(HELP))).toEqual([
    'Creates certificates, as in this example:',
    '```text\nroster tls ca\n```',
  ]);
});

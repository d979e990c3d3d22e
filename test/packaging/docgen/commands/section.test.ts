import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { ROSTER_HELP } from '../../../../cli/help.ts';
import { generateCommands } from '../../../../packaging/docgen/commands/section.ts';
import { rosterMain } from '../../../support/roster.ts';

const { files, entries } = await generateCommands();
const readPage = (name: string): string => files.find(({ path }) => path.endsWith(`/${name}.md`))!.text;

describe('the command reference', () => {
  // The other programs are read from commander, which cannot omit a command or a flag.
  it.each(ROSTER_HELP.match(/(?<=^ {2})(?!version)[a-z-]+/gm)!)(
    'has every subcommand and flag in the help of roster %s',
    async (word) => {
      const { stdout: help } = await promisify(execFile)(process.execPath, [rosterMain, word, '--help']);
      const isInside = (name: string) => `${name} `.startsWith(`roster ${word} `);
      const commands = entries.filter(({ kind, name }) => kind === 'command' && isInside(name)).map(({ name }) => name);
      const flags = entries.filter(({ scope }) => isInside(scope)).map(({ name }) => name);
      const usage = help.slice(0, help.indexOf('\n\n'));
      expect(commands).toEqual(expect.arrayContaining(usage.match(/roster [a-z-]+(?: [a-z]+)?/g)!));
      expect(flags).toEqual(expect.arrayContaining(help.match(/(?<=^ {2})--[a-z][\w-]*/gm) ?? []));
    },
  );

  it('lists each item once', () => {
    const keys = entries.map(({ scope, name }) => `${scope} ${name}`);
    expect(keys.filter((key, i) => keys.indexOf(key) !== i)).toEqual([]);
  });

  it.each([
    ['roster', '| `--max-txn-ops` | `1..1000000` | `128` | `ETCD_MAX_TXN_OPS` | Maximum number'],
    ['roster', '| `--data-dir` | `STRING` | `NAME.etcd` | `ETCD_DATA_DIR` | Path to the data directory. |'],
    ['roster', '| `--max-wals` | `INTEGER` | `5` | `ETCD_MAX_WALS` | **Ignored.** '],
    ['roster', '| `--log-output` | `VALUE` | `ETCD_LOG_OUTPUT` | **Legacy.** Now `--log-outputs`. |'],
    ['agent', '| `--endpoints` | `LIST` | `127.0.0.1:2379` | `ETCDCTL_ENDPOINTS` | '],
    ['renderer', '| `--client-ca-keys` | `FILE` |  | `CONFD_CLIENT_CA_KEYS` | `client_cakeys` | '],
    ['rosterctl', '| `-C`, `--peers` | `LIST` |  | `ETCDCTL_PEERS` | **Hidden.** Alias for `--endpoints`. |'],
  ])('%s.md contains %j', (page, text) => {
    expect(readPage(page)).toContain(text);
  });
});

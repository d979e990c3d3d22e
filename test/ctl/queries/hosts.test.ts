import { expect, it } from 'vitest';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { Credential, CredentialKind } from '../../../core/wire/credentials.ts';
import { findNameConflicts } from '../../../ctl/queries/hosts.ts';

const NOW_MS = 1e12;

/** Parses `NAME POOL [BOOT...]`. */
function parseHost(text: string): Credential {
  const [name, user, ...boots] = text.split(' ') as [string, string, ...string[]];
  const boot_ids = boots.map((boot) => `${boot}/${name}`);
  const used_ms = user === 'idle' ? 0 : NOW_MS;
  return { ...createDefaultMessage(Credential), kind: CredentialKind.values.HOST, name, user, boot_ids, used_ms };
}

it.each<[string, string[], string[]]>([
  ['two agents', ['h1 web a', 'h1 shop a'], ['web', 'shop']],
  ['programs on different machines', ['h1/exec-1 web a', 'h1/exec-2 shop b'], ['web', 'shop']],
  ['an agent and a renderer on one machine', ['h1 agent a', 'h1/renderer-1 renderer a'], []],
  ['a program that has moved to another machine', ['h1/exec-1 web a', 'h1/exec-2 shop b a'], ['web', 'shop']],
  ['a backup job that has not run since a reboot', ['h1 agent b a', 'h1/backup-1 backup a'], []],
  ['a program that has never checked in', ['h1 agent a', 'h1/exec-1 web'], []],
  ['an idle host', ['h1 web a', 'h1 idle b'], []],
  ['different nodes', ['h1 web a', 'h2 shop b'], []],
])('finds the node name conflicts among %s', (_name, hosts, pools) => {
  expect(findNameConflicts(hosts.map(parseHost), NOW_MS).map(({ user }) => user)).toEqual(pools);
});

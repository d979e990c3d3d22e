import { expect, it } from 'vitest';
import { formatWorkerIdentity } from '../../../../confd/proxies/haproxy/worker-identity.ts';

const FILES: Record<string, string> = {
  '/etc/passwd': 'root:x:0:0::/root:/bin/sh\nhaproxy:x:105:108::/var/lib/haproxy:/usr/sbin/nologin\n',
  '/proc/self/status': 'CapEff:\t00000000a80425fb\n',
  '/proc/self/uid_map': '         0          0 4294967295\n',
};

it.for<[string, { global?: string; uid?: number; files?: Record<string, string> }, string]>([
  ["HAProxy's user", {}, 'uid 105 gid 108'],
  ['nobody on a host without that user', { files: { '/etc/passwd': '' } }, 'uid 65534 gid 65534'],
  ["HAProxy's user despite a userlist", { global: 'userlist a\n group b\n user c password d' }, 'uid 105 gid 108'],
  ['only the user if global.conf names a group', { global: 'group ssl' }, 'uid 105'],
  ['nothing if global.conf names a user', { global: 'maxconn 9\n  user www' }, ''],
  ['nothing unless it runs as root', { uid: 1_000 }, ''],
  ['nothing without the capabilities', { files: { '/proc/self/status': 'CapEff:\t0000000000000400\n' } }, ''],
  ['nothing if only root is mapped', { files: { '/proc/self/uid_map': '   0   1000   1\n' } }, ''],
])('chooses %s', ([, { global = '', uid = 0, files }, expected]) => {
  const read = (path: string): string => files?.[path] ?? FILES[path] ?? '';
  expect(formatWorkerIdentity(global, { uid, read }).replace(/\s+/g, ' ').trim()).toBe(expected);
});

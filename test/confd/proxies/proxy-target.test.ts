import { expect, it } from 'vitest';
import { DEFAULT_PROXY_SETTINGS } from '../../../confd/proxies/common/settings.ts';
import { isOwnCheck } from '../../../confd/proxies/proxy-target.ts';

it.each([
  ['haproxy', true],
  ['/usr/sbin/haproxy', true],
  ['/usr/local/bin/haproxy-policy', false],
  ['docker', false],
])("takes %s for HAProxy's own check: %s", (program, expected) => {
  expect(isOwnCheck({ ...DEFAULT_PROXY_SETTINGS, name: 'haproxy' }, program)).toBe(expected);
});

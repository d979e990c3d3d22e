import type { IncomingMessage } from 'node:http';
import { expect, it } from 'vitest';
import { isLocalRequest } from '../../../lib/http/peer.ts';

it.each([
  ['127.0.0.1', {}, true],
  ['::ffff:127.0.0.2', {}, true],
  ['::1', {}, true],
  ['10.0.0.7', {}, true],
  ['10.0.0.8', {}, false],
  ['::1:2', {}, false],
  [undefined, {}, false],
  ['127.0.0.1', { 'x-forwarded-for': '10.0.0.8' }, false],
])('a request to 10.0.0.7 from %s with %j is local: %s', (remoteAddress, headers, expected) => {
  const request = { headers, socket: { remoteAddress, localAddress: remoteAddress && '10.0.0.7' } };
  expect(isLocalRequest(request as unknown as IncomingMessage)).toBe(expected);
});

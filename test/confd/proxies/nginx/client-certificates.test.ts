import { expect, it } from 'vitest';
import { matchClientCertificateSites } from '../../../../confd/proxies/nginx/client-certificates.ts';

const ON = 'ssl_verify_client on;';

it.for<[string, { main?: string; global?: string; includes?: string[]; certificate?: string }, boolean]>([
  ['another spelling', { includes: ['ssl_verify_client "On";'] }, true],
  ['a server in global.conf', { global: `server { ${ON} }` }, false],
  ["nginx.conf's http block", { main: `http { include a*; ${ON} }` }, true],
  ['that block, for a host without a certificate', { main: `http { ${ON} }`, certificate: '' }, false],
  ['that block, if the host turns it off', { main: `http { ${ON} }`, includes: ['ssl_verify_client off;'] }, false],
  ['a server in nginx.conf', { main: `http { server { ${ON} } }` }, false],
  ['a file with an include that cannot be followed', { includes: [`include a*; ${ON}`] }, true],
])('judges the directive in %s', ([, { main = '', global = '', includes = [], certificate = 'a.pem' }, expected]) => {
  expect(matchClientCertificateSites(global, main)({ includes, certificate })).toBe(expected);
});

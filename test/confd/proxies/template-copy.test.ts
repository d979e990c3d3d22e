import { describe, expect, it } from 'vitest';
import { DEFAULT_PROXY_SETTINGS } from '../../../confd/proxies/common/settings.ts';
import { PROXIES, PROXY_NAMES, type ProxyName } from '../../../confd/proxies/proxies.ts';
import {
  formatCopy,
  hasOtherSettings,
  isOutdated,
  readPorts,
  recognizeCopy,
  TEMPLATE_VERSION,
  UNMARKED_VERSION,
} from '../../../confd/proxies/template-copy.ts';
import { formatUnmarkedCopy } from './plain-files.ts';

function createCopy(name: ProxyName): string {
  const build = { program: name, version: PROXIES[name].versions.assumed, details: '' };
  const template = PROXIES[name].formatTemplate({ ...DEFAULT_PROXY_SETTINGS, name, build, hasIpv6: true });
  return formatCopy(template);
}

it.each(PROXY_NAMES)('treats an unmarked copy for %s as edited, and reads its ports', (name) => {
  const text = formatUnmarkedCopy(name);
  expect(recognizeCopy(text)).toEqual({ version: UNMARKED_VERSION, isEdited: true });
  expect(readPorts(text)).toEqual({ httpPort: 8080, httpsPort: 8443 });
});

describe.each(PROXY_NAMES)('a copy of the built-in %s template', (name) => {
  const copy = createCopy(name);

  it('records its version', () => {
    expect(recognizeCopy(copy)).toEqual({ version: TEMPLATE_VERSION, isEdited: false });
  });

  it.each([
    ['a line before the mark', `# Ours\n${copy}`],
    ['a line at the end', `${copy}# Ours\n`],
    ['another port', copy.replace(/\b443\b/, '8443')],
    ['other line endings', copy.replaceAll('\n', '\r\n')],
  ])('is edited with %s', (_, text) => {
    expect(recognizeCopy(text)).toEqual({ version: TEMPLATE_VERSION, isEdited: true });
  });

  it("is the user's own template once its mark is deleted", () => {
    expect(recognizeCopy(copy.slice(copy.indexOf('\n') + 1))).toBeUndefined();
  });
});

describe('recognizeCopy', () => {
  it('recognizes a copy that version 0.5.0 wrote', () => {
    const text = [
      '{{/* Copied from the built-in template of Roster 0.5.0, checksum cf2edfbd60145c4c. Settings f71e2d20d99e8d96. Upgrades do not change this copy. */ -}}',
      '{{if and (not $) (fileExists "/routes.d")}}{{parseBool "/routes.d requires Roster 0.5.0; move its directives into this template"}}{{end -}}',
      'text',
      '',
    ].join('\n');
    expect(recognizeCopy(text)).toEqual({ version: '0.5.0', isEdited: false });
  });

  it.each(['', '{{range routes}}server { listen 80; }{{end}}'])('does not recognize %j', (text) => {
    expect(recognizeCopy(text)).toBeUndefined();
  });
});

it.each([
  [UNMARKED_VERSION, true],
  ['0.0.1', true],
  [TEMPLATE_VERSION, false],
  ['0.100.0', false],
])('a copy from %s is outdated: %s', (version, expected) => {
  expect(isOutdated({ version, isEdited: false })).toBe(expected);
});

it('omits the ports that a template does not reveal', () => {
  expect(readPorts('listen 8443 ssl; listen unix:/run/web.sock;')).toEqual({ httpsPort: 8443 });
});

it('notices that a copy has other trusted proxies or another redirect', () => {
  const settings = {
    trustedProxies: ['10.0.0.1', '::1'],
    proxyProtocolPeers: [],
    redirectsToHttps: true,
    accessLogFormat: 'default' as const,
  };
  const copy = `${formatCopy('text', settings)} # edited`;
  const changes = [
    { trustedProxies: ['::1', '10.0.0.1'] },
    { trustedProxies: ['::1'] },
    { redirectsToHttps: false },
    { proxyProtocolPeers: ['::1'] },
  ];
  expect(changes.map((change) => hasOtherSettings(copy, { ...settings, ...change }))).toEqual([
    false,
    true,
    true,
    true,
  ]);
});

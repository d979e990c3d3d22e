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
} from '../../../confd/proxies/template-copy.ts';
import { RELEASED_TEMPLATES, readReleasedTemplate } from './released-files.ts';

function createCopy(name: ProxyName): string {
  const build = { program: name, version: PROXIES[name].versions.assumed, details: '' };
  const template = PROXIES[name].formatTemplate({ ...DEFAULT_PROXY_SETTINGS, name, build, hasIpv6: true });
  return formatCopy(template, '/etc/confd/templates/routes.d');
}

describe.each(RELEASED_TEMPLATES)('the %s template of 0.4.0', (name) => {
  it.each([
    [80, 443],
    [8080, 8443],
    [443, 80],
    [1, 65_535],
  ])('is unedited with ports %i and %i', (httpPort, httpsPort) => {
    const text = readReleasedTemplate(name, httpPort, httpsPort);
    expect(recognizeCopy(text)).toEqual({ version: '0.4.0', isEdited: false });
    expect(readPorts(text)).toEqual({ httpPort, httpsPort });
  });

  it('is edited if any line is missing', () => {
    const lines = readReleasedTemplate(name).split('\n');
    for (const index of lines.keys()) {
      const text = lines.filter((_, other) => other !== index).join('\n');
      expect(recognizeCopy(text), lines[index]).toEqual({ version: '0.4.0', isEdited: true });
    }
  });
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

  it("is the user's own template without its mark, not one of 0.4.0", () => {
    expect(recognizeCopy(copy.slice(copy.indexOf('\n') + 1))).toBeUndefined();
  });
});

describe('recognizeCopy', () => {
  it.each(['8081', '80'])('treats port %s in only one of the servers as an edit', (port) => {
    const text = readReleasedTemplate('nginx').replace(/(.*)listen 8080;/s, `$1listen ${port};`);
    expect(recognizeCopy(text)).toEqual({ version: '0.4.0', isEdited: true });
  });

  it.each(['', '{{range routes}}server { listen 80; }{{end}}'])('does not recognize %j', (text) => {
    expect(recognizeCopy(text)).toBeUndefined();
  });
});

it.each([
  ['0.4.0', true],
  [TEMPLATE_VERSION, false],
  ['0.100.0', false],
])('a copy from %s is outdated: %s', (version, expected) => {
  expect(isOutdated({ version, isEdited: false })).toBe(expected);
});

it('omits the ports that a template does not reveal', () => {
  expect(readPorts('listen 8443 ssl; listen unix:/run/web.sock;')).toEqual({ httpsPort: 8443 });
});

it('notices that a copy has other trusted proxies or another redirect', () => {
  const settings = { trustedProxies: ['10.0.0.1', '::1'], redirectsToHttps: true };
  const copy = `${formatCopy('text', '/routes.d', settings)} # edited`;
  const changes = [{ trustedProxies: ['::1', '10.0.0.1'] }, { trustedProxies: ['::1'] }, { redirectsToHttps: false }];
  expect(changes.map((change) => hasOtherSettings(copy, { ...settings, ...change }))).toEqual([false, true, true]);
});

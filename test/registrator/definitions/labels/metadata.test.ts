import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Protocol } from '../../../../model/services/instance.ts';
import {
  findSkipReason,
  resolveServiceNaming,
  SettingError,
  type SuffixPolicy,
} from '../../../../registrator/definitions/labels/naming.ts';
import { isTruthy, readPortSettings, splitList } from '../../../../registrator/definitions/labels/settings.ts';

function resolveService(
  env: string[],
  labels: Record<string, string> = {},
  options: {
    port?: number;
    protocol?: Protocol;
    severalPorts?: boolean;
    suffix?: SuffixPolicy;
    explicit?: boolean;
    extraTags?: string[];
  } = {},
) {
  const {
    port = 80,
    protocol = 'tcp',
    severalPorts = false,
    suffix = 'auto',
    explicit = false,
    extraTags = [],
  } = options;
  const settings = readPortSettings(env, labels, port, protocol);
  if (findSkipReason(settings, explicit) !== undefined) return undefined;
  const context = { hostname: 'h1', unit: 'web-1', defaultName: 'nginx', suffix, severalPorts, extraTags };
  const data = { Name: '/web-1', Config: { Hostname: 'box', Labels: { tier: 'front' } } };
  return resolveServiceNaming(settings, port, protocol, { ...context, data });
}

describe('names', () => {
  it.each([
    ['defaults to the image name', [], {}, false, 'nginx'],
    ['SERVICE_NAME', ['SERVICE_NAME=web'], {}, false, 'web'],
    ['ignores an empty SERVICE_NAME', ['SERVICE_NAME='], {}, false, 'nginx'],
    ['a port-specific key overrides the generic key', ['SERVICE_80_NAME=http', 'SERVICE_NAME=web'], {}, false, 'http'],
    ['ignores a key for another port', ['SERVICE_443_NAME=https'], {}, false, 'nginx'],
    ['a label overrides the environment', ['SERVICE_NAME=env'], { SERVICE_NAME: 'label' }, false, 'label'],
    [
      'a port-specific environment variable overrides a generic label',
      ['SERVICE_80_NAME=p'],
      { SERVICE_NAME: 'l' },
      false,
      'p',
    ],
    ['adds a suffix if there are multiple ports', ['SERVICE_NAME=web'], {}, true, 'web-80'],
    ['also adds the suffix to the image name', [], {}, true, 'nginx-80'],
    ['adds no suffix to a port-specific name', ['SERVICE_80_NAME=web'], {}, true, 'web'],
    ['adds no suffix to a port- and protocol-specific name', ['SERVICE_80_TCP_NAME=web'], {}, true, 'web'],
    ['accepts lowercase keys', ['service_name=web'], {}, false, 'web'],
    ['accepts mixed-case keys', ['SERVICE_Name=web'], {}, false, 'web'],
    ['accepts a port range', ['SERVICE_80-90_NAME=range', 'SERVICE_NAME=web'], {}, true, 'range'],
    ['a port-specific key overrides a range', ['SERVICE_80_NAME=one', 'SERVICE_80-90_NAME=range'], {}, false, 'one'],
    ['ignores a range that excludes the port', ['SERVICE_81-90_NAME=range'], {}, false, 'nginx'],
    ['reads the roster.name label', [], { 'roster.name': 'own', SERVICE_NAME: 'theirs' }, false, 'own'],
    ['reads a port-specific roster label', [], { 'roster.80.tcp.name': 'own' }, true, 'own'],
    ['strips quotes, spaces and newlines around a value', ['SERVICE_NAME= "web" \r'], {}, false, 'web'],
    ['preserves equal signs in values', ['SERVICE_NAME=a=b'], {}, false, 'a=b'],
  ])('%s', (_what, env, labels, severalPorts, name) => {
    expect(resolveService(env, labels as Record<string, string>, { severalPorts })?.names).toEqual([name]);
  });

  it('allows several names for one port', () => {
    expect(resolveService(['SERVICE_NAME=web, api'])?.names).toEqual(['web', 'api']);
  });

  it('can always or never add the port suffix', () => {
    expect(resolveService([], {}, { suffix: 'always' })?.names).toEqual(['nginx-80']);
    expect(resolveService([], {}, { suffix: 'never', severalPorts: true })?.names).toEqual(['nginx']);
  });

  it.each([
    [['SERVICE_ID=a/b'], /^environment variable SERVICE_ID: "a\/b" is not allowed: it contains "\/"/],
    [['SERVICE_NAME=a\tb'], /control character/],
    [['SERVICE_NAME={{.Config.Labels.missing}}'], /uses a field that the container does not have/],
    [['SERVICE_TAGS={{.Config'], /SERVICE_TAGS:1:/],
    [['SERVICE_TAGS={{getenv "HOME"}}'], /getenv/],
  ])('rejects %j with an explanation', (env, message) => {
    expect(() => resolveService(env)).toThrow(SettingError);
    expect(() => resolveService(env)).toThrow(message);
  });

  it('exposes container data to templates', () => {
    const found = resolveService(
      ['SERVICE_NAME={{.Config.Hostname}}', 'SERVICE_TAGS=a,{{index .Config.Labels "tier"}}'],
      {},
      { extraTags: ['{{toUpper .Config.Hostname}}'] },
    );
    expect(found).toMatchObject({ names: ['box'], tags: ['a', 'front', 'BOX'] });
  });

  it('registers only named ports in explicit mode', () => {
    expect(resolveService([], {}, { explicit: true })).toBeUndefined();
    expect(resolveService(['SERVICE_NAME=web'], {}, { explicit: true })?.names).toEqual(['web']);
    expect(resolveService(['SERVICE_80_NAME=web'], {}, { explicit: true })?.names).toEqual(['web']);
  });
});

describe('protocols', () => {
  it('allows different settings for tcp/53 and udp/53', () => {
    const env = ['SERVICE_53_NAME=dns', 'SERVICE_53_UDP_NAME=dns-udp', 'SERVICE_53_tcp_TAGS=t'];
    expect(resolveService(env, {}, { port: 53, protocol: 'udp' })).toEqual({
      names: ['dns-udp'],
      id: 'h1:web-1:53:udp',
      tags: ['udp'],
      attrs: {},
    });
    expect(resolveService(env, {}, { port: 53 })).toEqual({
      names: ['dns'],
      id: 'h1:web-1:53',
      tags: ['t'],
      attrs: {},
    });
  });

  it('a protocol key in the environment overrides a port label', () => {
    expect(resolveService(['SERVICE_80_TCP_NAME=a'], { SERVICE_80_NAME: 'b' })?.names).toEqual(['a']);
  });
});

describe('IDs, tags and attributes', () => {
  it('uses SERVICE_ID verbatim', () => {
    expect(resolveService(['SERVICE_ID=x:y'])?.id).toBe('x:y');
    expect(resolveService(['SERVICE_ID=x', 'SERVICE_80_ID=z'])?.id).toBe('z');
    expect(resolveService(['SERVICE_ID='])?.id).toBe('h1:web-1:80');
  });

  it('replaces general tags with port tags, then adds the agent\'s tags and "udp" for UDP ports', () => {
    const env = ['SERVICE_TAGS=a,b', 'SERVICE_80_TAGS=c'];
    expect(resolveService(env, {}, { extraTags: ['x'] })?.tags).toEqual(['c', 'x']);
    expect(resolveService(env, {}, { port: 81, protocol: 'udp', extraTags: ['x'] })?.tags).toEqual([
      'a',
      'b',
      'x',
      'udp',
    ]);
  });

  it('turns every other setting into a lowercase attribute', () => {
    const env = [
      'SERVICE_REGION=eu',
      'SERVICE_80_Path=/up',
      'SERVICE_CHECK_HTTP=/health',
      'SERVICE_IGNORE=false',
      'SERVICE_=x',
      'PATH=/bin',
    ];
    expect(resolveService(env)?.attrs).toEqual({ region: 'eu', path: '/up' });
  });

  it.each([
    ['', []],
    ['a', ['a']],
    ['a,b', ['a', 'b']],
    [',a,,b,', ['a', 'b']],
    ['a\\,b,c', ['a,b', 'c']],
    ['a\\b', ['a\\b']],
    ['\\,', [',']],
    [' a , b', ['a', 'b']],
  ])('splits tags %j', (text, tags) => {
    expect(splitList(text)).toEqual(tags);
  });

  it('round-trips tags without backslashes through escaping', async () => {
    const tag = fc.string({ minLength: 1 }).filter((text) => !text.includes('\\') && text.trim() === text);
    await fc.assert(
      fc.property(fc.array(tag), (tags) => {
        expect(splitList(tags.map((text) => text.replaceAll(',', '\\,')).join(','))).toEqual(tags);
      }),
    );
  });
});

describe('SERVICE_IGNORE', () => {
  it.each(['1', 'true', 'yes', 'TRUE', 'ignore me', '2'])('%j skips the port', (value) => {
    expect(resolveService([`SERVICE_IGNORE=${value}`])).toBeUndefined();
    expect(resolveService([`SERVICE_80_IGNORE=${value}`])).toBeUndefined();
    expect(resolveService([`SERVICE_81_IGNORE=${value}`])).toBeDefined();
  });

  it.each(['', 'false', '0', 'no', 'OFF', ' False ', 'n', 'f'])('%j keeps the port', (value) => {
    expect(isTruthy(value)).toBe(false);
    expect(resolveService([`SERVICE_IGNORE=${value}`])).toBeDefined();
  });

  it('allows keeping one port of an ignored container', () => {
    expect(resolveService(['SERVICE_IGNORE=true', 'SERVICE_80_IGNORE=false'])).toBeDefined();
  });
});

describe('setting precedence', () => {
  const levels = ['SERVICE_X', 'SERVICE_80_X', 'SERVICE_80_TCP_X'];

  it('prefers the most specific level, and a label over an environment variable at the same level', async () => {
    const candidate = fc.record({
      level: fc.integer({ min: 0, max: 2 }),
      label: fc.boolean(),
      value: fc.stringMatching(/^[a-z]+$/),
    });
    await fc.assert(
      fc.property(
        fc.uniqueArray(candidate, { minLength: 1, selector: ({ level, label }) => `${level}${label}` }),
        (candidates) => {
          const env = candidates.filter(({ label }) => !label).map(({ level, value }) => `${levels[level]}=${value}`);
          const labels = Object.fromEntries(
            candidates.filter(({ label }) => label).map(({ level, value }) => [levels[level], value]),
          );
          const best = candidates.reduce((a, b) =>
            b.level * 2 + Number(b.label) > a.level * 2 + Number(a.label) ? b : a,
          );
          const setting = readPortSettings(env, labels, 80, 'tcp').get('x');
          expect({ value: setting?.value, ofPort: setting?.ofPort }).toEqual({
            value: best.value,
            ofPort: best.level > 0,
          });
        },
      ),
    );
  });
});

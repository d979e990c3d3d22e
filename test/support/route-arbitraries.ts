/** Generators of valid, malformed and hostile routes, service names and IDs. */
import * as fc from 'fast-check';
import { HOST_CHARS_MAX, INSTANCE_ROUTES_MAX, PATH_CHARS_MAX } from '../../model/routes/route.ts';
import { findNameError, trimAndUnquote } from '../../model/services/name-rules.ts';

/** The directive and header that hostile text tries to add. It must never appear as one in a rendered file. */
export const INJECTION_MARKER = 'injected';

/** Text that is special in nginx, HAProxy, Caddy, a template, a shell or a terminal. */
const hostileFragment = fc.constantFrom(
  ...'\n\r\t "\'`;{}$#%\\\0,:*?&|<>()[]=@~^/.',
  '\r\n',
  '..',
  '//',
  '%2e',
  '%2F',
  '%00',
  '\\n',
  '\x1b[2J',
  '\x7f',
  ':strip',
  ':use=',
  ':timeout=',
  ':redirect=',
  'tcp:',
  ':80',
  'http://',
  '*.',
  'é',
  'ß',
  '\u212a',
  '。',
  '\u00a0',
  '\u2028',
  '\u202e',
  '\ufeff',
  '😀',
  '{{',
  '}}',
  '{{.Name}}',
  '{{.Missing}}',
  '{{#each x}}',
  '$host',
  '$(id)',
  '{$HOME}',
  '{env.HOME}',
  '%[src]',
  `; return 200 ${INJECTION_MARKER}; #`,
  `" { } location /${INJECTION_MARKER} { return 200; } #`,
  `\n  http-request return status 200 hdr ${INJECTION_MARKER} 1\n`,
  ` {\n respond ${INJECTION_MARKER}\n}\n`,
);

const label = fc.stringMatching(/^[a-zA-Z\d]{1,8}$/);
const host = fc
  .tuple(fc.constantFrom('', '', '*.'), fc.array(label, { minLength: 1, maxLength: 3 }), fc.constantFrom('', '', '.'))
  .map(([wildcard, labels, dot]) => wildcard + labels.join('.') + dot);
const path = fc
  .array(fc.stringMatching(/^[\w~-][\w.~-]{0,6}$/), { minLength: 1, maxLength: 3 })
  .map((segments) => `/${segments.join('/')}`);

const LONGEST_HOST = `${'a'.repeat(63)}.`.repeat(4).slice(0, HOST_CHARS_MAX);
export const LONGEST_ROUTE = `${LONGEST_HOST}./${'p'.repeat(PATH_CHARS_MAX - 1)}/:strip`;

export const validRoute: fc.Arbitrary<string> = fc.oneof(
  {
    weight: 20,
    arbitrary: fc
      .tuple(
        fc.oneof(host, path, joinParts(host, path)),
        fc.constantFrom('', '', '', ':strip', ':strip', ':sticky:timeout=90s'),
      )
      .map((parts) => parts.join('')),
  },
  {
    weight: 2,
    arbitrary: joinParts(
      host,
      label.map((name) => `:redirect=${name}.target.example`),
    ),
  },
  { weight: 2, arbitrary: fc.integer({ min: 1, max: 65_535 }).map((port) => `tcp:${port}`) },
  { weight: 1, arbitrary: fc.constantFrom('/', LONGEST_ROUTE) },
);

function joinParts(...parts: fc.Arbitrary<string>[]): fc.Arbitrary<string> {
  return fc.tuple(...parts).map((texts) => texts.join(''));
}

const hostileText = fc.array(hostileFragment, { minLength: 1, maxLength: 4 }).map((parts) => parts.join(''));

/** Inserts hostile text anywhere in a well-formed value. */
function corrupt(wellFormed: fc.Arbitrary<string>): fc.Arbitrary<string> {
  return fc.tuple(wellFormed, hostileText, fc.nat()).map(([text, hostile, position]) => {
    const at = position % (text.length + 1);
    return text.slice(0, at) + hostile + text.slice(at);
  });
}

const overlongRoute = fc
  .tuple(validRoute, fc.constantFrom('a', '/a', '.a', ' ', '😀'), fc.constantFrom(64, 129, 254, 400, 5_000))
  .map(([route, filler, count]) => `${route}${filler.repeat(count)}x`);

/** Usually invalid. May contain commas, which sources treat as separators. */
export const hostileRoute: fc.Arbitrary<string> = fc.oneof(
  { weight: 6, arbitrary: corrupt(validRoute) },
  { weight: 2, arbitrary: hostileText },
  { weight: 1, arbitrary: overlongRoute },
  { weight: 1, arbitrary: fc.string({ unit: 'binary', maxLength: 20 }) },
);

/** What one instance declares: a mix of valid and hostile routes, sometimes more than the limit. */
export const hostileRoutes: fc.Arbitrary<string[]> = fc.oneof(
  { weight: 9, arbitrary: fc.array(fc.oneof(validRoute, hostileRoute), { maxLength: 5 }) },
  {
    weight: 1,
    arbitrary: fc.array(validRoute, { minLength: INSTANCE_ROUTES_MAX, maxLength: INSTANCE_ROUTES_MAX + 3 }),
  },
);

/** A service name or ID as anyone could write it into a key. Sources reject some of these. */
export const hostileName: fc.Arbitrary<string> = fc.oneof(corrupt(label), hostileText);

/** A hostile name or ID that every source registers unchanged. In labels, `,` and `{{` have a meaning of their own. */
export const acceptedHostileName: fc.Arbitrary<string> = hostileName.filter(
  (name) => findNameError(name) === undefined && trimAndUnquote(name) === name && !/,|\{\{/.test(name),
);

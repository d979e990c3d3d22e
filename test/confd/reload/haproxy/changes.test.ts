import { describe, expect, it } from 'vitest';
import { planUpdate } from '../../../../confd/reload/haproxy/changes.ts';
import { CANARY_SELECTION, ROUTE_DEFAULTS } from '../../../../confd/reload/haproxy/dynamic-backends.ts';
import { formatServer } from '../../../../confd/reload/haproxy/server.ts';

const SERVER_A = 'server a 10.0.0.1:80';
const SERVER_B = 'server b 10.0.0.2:80';
const SERVER_C = 'server c 10.0.0.3:80';
const WEB_BACKEND = 'global\nbackend web\n';
const RELOAD_REASON = expect.any(String);

/** Plans the change from `before` to `after`, each appended to `head`. */
function plan(head: string, before: string, after: string): string[] | string {
  const changes = planUpdate(`${head}\n${before}\n`, `${head}\n${after}\n`);
  return typeof changes === 'string' ? changes : changes.servers.map(({ kind, id }) => `${kind} ${id}`);
}

/** Returns the arguments used to add a server, excluding the defaults that every server gets. */
function formatAddedServer(head: string, options = ''): string {
  const changes = planUpdate(head, `${head}\n${SERVER_A} ${options}`);
  if (typeof changes === 'string') throw new Error(changes);
  return formatServer(changes.servers[0]!.server).replace(/^.*pool-purge-delay 5s /, '');
}

describe('an HAProxy configuration change', () => {
  it('is planned as additions, moves, weight changes and removals', () => {
    const after = 'server d [::1]:80 # new\n\nserver b 10.0.0.2:80 weight 7\nserver a 10.0.0.9:81';
    expect(plan(WEB_BACKEND, `${SERVER_A}\n${SERVER_B}\n${SERVER_C}`, after)).toEqual([
      'add web/d',
      'weigh web/b',
      'move web/a',
      'remove web/c',
    ]);
    expect(plan(WEB_BACKEND, SERVER_A, SERVER_A)).toEqual([]);
  });

  it.each([
    ['named defaults', 'defaults x\ndefault-server rise 5\ndefaults y\nbackend web from x', '', 'rise 5 weight 1'],
    [
      'follows chained defaults',
      'defaults x\ndefault-server rise 5\ndefaults from x\ndefault-server fall 4\nlisten web',
      '',
      'rise 5 fall 4 weight 1',
    ],
    ['ignores earlier defaults sections', 'defaults\ndefault-server rise 5\ndefaults\nbackend web', '', 'weight 1'],
    ['ignores other backends', 'defaults\nbackend db\ndefault-server rise 5\nbackend web', '', 'weight 1'],
    ['uses the last weight', `${WEB_BACKEND}default-server weight 9`, 'weight 2 weight 3', 'weight 3'],
    ['overrides', `${WEB_BACKEND}default-server check ssl backup`, 'no-check no-ssl no-backup', 'weight 1'],
    [
      'applies transport options to checks',
      WEB_BACKEND,
      'ssl send-proxy check',
      'ssl send-proxy check weight 1 check-ssl check-send-proxy',
    ],
    [
      'omits check transport options if a check port is set',
      WEB_BACKEND,
      'ssl check port 81',
      'ssl check port 81 weight 1',
    ],
    ['uses a fixed connection limit', WEB_BACKEND, 'maxconn 9', 'maxconn 9 weight 1 minconn 9'],
    ['omits resolver options', `${WEB_BACKEND}default-server resolvers dns init-addr none`, '', 'weight 1'],
  ])('derives the options of an added server: %s', (_what, head, options, expected) => {
    expect(formatAddedServer(head, options)).toBe(expected);
  });

  it("falls back to the inherited weight when a server's own weight is removed", () => {
    const head = `${WEB_BACKEND}default-server weight 50\n`;
    expect(planUpdate(`${head}${SERVER_A} weight 2`, `${head}${SERVER_A}`)).toMatchObject({
      servers: [{ server: { weight: '50' } }],
    });
  });

  it.each([
    ['a conditional', 'global\n.if defined(X)\n.endif\nbackend web'],
    ['a quoted keyword', `${WEB_BACKEND}"backend" db`],
    ['a variable as a section name', 'global\nbackend "$NAME"'],
    ['an unknown section', `${WEB_BACKEND}novel section`],
    ['an unknown inherited directive', 'defaults\nnovel on\nbackend web'],
    ['an unknown option', `${WEB_BACKEND}option novel`],
    ['a section with non-backend servers', 'global\npeers mesh'],
    ['defaults in another file', 'backend web'],
    ['unknown named defaults', 'defaults\nbackend web from x'],
    ['TLS defaults after a defaults section', 'defaults\nglobal\nssl-default-server-ciphers AES\nbackend web'],
    ['a variable in default-server', `${WEB_BACKEND}default-server maxconn "$MAX"`],
    ['ciphers that no-ssl may discard', `${WEB_BACKEND}default-server ciphers AES\ndefault-server no-ssl ssl`],
    ['a state file', 'defaults\nload-server-state-from-file global\nbackend web'],
    ['a server template', `${WEB_BACKEND}server-template t 3 web.example:80`],
    ['dynamic cookies', `${WEB_BACKEND}dynamic-cookie-key secret`],
    ['option persist', `${WEB_BACKEND}option persist`],
    ['consistent hashing', `${WEB_BACKEND}balance source\nhash-type consistent`],
    ['an order-dependent algorithm', 'defaults\nbalance first\nbackend web'],
    ['rules that use numeric IDs', `${WEB_BACKEND}http-response deny if { srv_id 1 }`],
  ])('requires a reload if the file has %s', (_what, head) => {
    expect(plan(head, SERVER_A, `${SERVER_A}\n${SERVER_B}`)).toEqual(RELOAD_REASON);
  });

  it.each([
    ['a new directive', SERVER_A, `${SERVER_A}\noption httpchk`],
    ['a new option', SERVER_A, `${SERVER_A} ssl`],
    [
      'a server moved past a default-server line',
      `${SERVER_A}\ndefault-server check`,
      `default-server check\n${SERVER_A}`,
    ],
    ['a duplicate name', SERVER_A, `${SERVER_A}\n${SERVER_A}`],
    ['a host name', '', 'server a web.example:80'],
    ['a host name for checks', '', `${SERVER_A} check addr web.example`],
    ['a missing port', '', 'server a 10.0.0.1'],
    ['a command separator', '', `${SERVER_A} sni a;b`],
    ['a quoted option', '', `${SERVER_A} sni "str(x)"`],
    ...['disabled', 'track db/a', 'id 7', 'cookie a', 'slowstart 9s', 'proto h2', 'rise'].map((option) => [
      `a new server with ${option}`,
      '',
      `${SERVER_A} ${option}`,
    ]),
    ['a removal that would close connections', `${SERVER_A} on-marked-down shutdown-sessions`, ''],
    ['a weight change with agent-check enabled', `${SERVER_A} agent-check`, `${SERVER_A} agent-check weight 2`],
    ['an address change with agent-check enabled', `${SERVER_A} agent-check`, 'server a 10.0.0.9:80 agent-check'],
    ['weight 0 with leastconn', 'balance leastconn', `balance leastconn\n${SERVER_A} weight 0`],
    ['a second backup server when order matters', `${SERVER_B} backup`, `${SERVER_A} backup\n${SERVER_B} backup`],
    ['reordered backups', `${SERVER_A} backup\n${SERVER_B} backup`, `${SERVER_B} backup\n${SERVER_A} backup`],
    [
      'a backup server inserted before an unsupported server',
      'server z z:80 backup',
      `${SERVER_A} backup\nserver z z:80 backup`,
    ],
  ])('requires a reload for %s', (_what, before, after) => {
    expect(plan(WEB_BACKEND, before, after)).toEqual(RELOAD_REASON);
  });

  it.each([
    [
      'backup servers with allbackups',
      'option allbackups',
      `${SERVER_B} backup`,
      `${SERVER_A} backup\n${SERVER_B} backup`,
      'add web/a',
    ],
    [
      'ordered backup servers',
      '',
      `${SERVER_A} backup\n${SERVER_B} backup\n${SERVER_C} backup`,
      `${SERVER_A} backup\n${SERVER_C} backup`,
      'remove web/b',
    ],
    ['cookies', 'cookie id insert', `${SERVER_A} cookie a`, '', 'remove web/a'],
    ['an unsupported server', 'server z z.example:80 disabled', '', SERVER_A, 'add web/a'],
    ['an unsupported backend', 'balance first\nbackend db', '', SERVER_A, 'add db/a'],
  ])('does not require a reload despite %s', (_what, head, before, after, change) => {
    expect(plan(`${WEB_BACKEND}${head}`, before, after)).toEqual([change]);
  });
});

describe("a route's backend", () => {
  const formatFile = (defaults: string, table: string, backends: string): string =>
    `global\ndefaults ${defaults}\nfrontend f\nuse_backend %[map("/roster-tables/${table.repeat(32)}.map")]\n${backends}backend z\n`;
  const planRoute = (lines: string, defaults = ROUTE_DEFAULTS) => {
    const [without, withRoute] = [formatFile(defaults, '0', ''), formatFile(defaults, '1', `backend new\n${lines}\n`)];
    return [planUpdate(without, withRoute), planUpdate(withRoute, without)];
  };

  it('is added along with its servers and its entries in the table, but removed only by a reload', () => {
    const [zeros, ones] = ['0', '1'].map((digit) => `/roster-tables/${digit.repeat(32)}.map`);
    expect(planRoute(`${CANARY_SELECTION}\n${SERVER_A}`)).toMatchObject([
      {
        addedBackends: ['new'],
        servers: [{ kind: 'add', id: 'new/a' }],
        tables: [{ before: zeros, after: ones }],
      },
      RELOAD_REASON,
    ]);
  });

  it.each([
    ['a rule of its own', `http-request deny\n${CANARY_SELECTION}\n${SERVER_A}`, ROUTE_DEFAULTS],
    ['a canary', `${CANARY_SELECTION}\n${SERVER_A}\n${SERVER_B} backup`, ROUTE_DEFAULTS],
    ['a server with a hostname', `${CANARY_SELECTION}\nserver a web.example:80`, ROUTE_DEFAULTS],
    ['the defaults of an earlier HAProxy', `${CANARY_SELECTION}\n${SERVER_A}`, ''],
  ])('needs a reload if it has %s', (_what, lines, defaults) => {
    expect(planRoute(lines, defaults)).toEqual([RELOAD_REASON, RELOAD_REASON]);
  });
});

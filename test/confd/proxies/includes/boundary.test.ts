import { describe, expect, it } from 'vitest';
import type { ProxyName } from '../../../../confd/proxies/common/settings.ts';
import type { ProxyBuild } from '../../../../confd/proxies/common/setup.ts';
import { PROXIES } from '../../../../confd/proxies/proxies.ts';

function findFault(proxy: ProxyName, name: string, text: string, version = '2.11.2'): string | undefined {
  const build: ProxyBuild = { program: proxy, version, details: '' };
  return PROXIES[proxy].findIncludeFault?.(new Map([[name, text]]), build);
}

describe.each(['global', 'all-hosts', 'a.test', 'snippets/a'])('%s.conf', (name) => {
  it.each<[ProxyName, string, string, number]>([
    ['caddy', 'header X-Frame-Options "DENY', 'unclosed quote', 1],
    ['caddy', 'header A "1"\nheader B "2\\"\nheader C 3', 'unclosed quote', 2],
    ['caddy', 'header A "1""', 'unclosed quote', 1],
    ['caddy', 'header A \\""', 'unclosed quote', 1],
    ['caddy', 'header A {$B:"}', 'unclosed quote', 1],
    ['caddy', 'header A `1', 'unclosed backtick', 1],
    ['caddy', '\nrespond <<END\ntext', 'unclosed heredoc', 2],
    ['caddy', 'header A 1 \\', 'a backslash continues the last line', 1],
    ['caddy', 'header A 1 # not \\d', 'a backslash continues the last line', 1],
    ['caddy', 'route {\nrespond 403}', 'unclosed "{"', 1],
    ['caddy', 'header A 1\n}\nroute {', 'unmatched "}"', 2],
    ['caddy', 'header A {$B}\n# {$C', 'unclosed "{$"', 2],
    ['nginx', 'gzip on;\nadd_header A "1;', 'unclosed quote', 2],
    ['nginx', "add_header A '1\\';", 'unclosed quote', 1],
    ['nginx', 'gzip on;\ngzip_types text/css # ;', 'missing ";"', 2],
    ['nginx', 'index a\\;', 'missing ";"', 1],
    ['nginx', 'gzip on; \\', 'missing ";"', 1],
    ['nginx', 'if ($a) {\nreturn 403;', 'unclosed "{"', 1],
    ['nginx', 'gzip on;\n} server {', 'unmatched "}"', 2],
    ['nginx', 'access_by_lua_block { a = [[ }', 'unclosed "{"', 1],
    ['haproxy', '.if 1\n.endif\n  .if 0', 'unclosed ".if"', 3],
    ['haproxy', '.endif\n.if 0', 'unmatched ".endif"', 1],
    ['haproxy', '.else', 'unmatched ".else"', 1],
  ])('%s rejects %j', (proxy, text, reason, line) => {
    expect(findFault(proxy, name, text)).toBe(`${reason} in ${name}.conf:${line}`);
  });

  it.each<[ProxyName, string]>([
    ['caddy', ''],
    ['caddy', 'header A 1" # "one {\n# a \\d'],
    ['caddy', 'header A "1\\" } #\n2\\\\"'],
    ['caddy', 'header A `"\\`'],
    ['caddy', 'header A \\\n  {$B} {$C:"d e"} {host} a#"'],
    ['caddy', 'respond <<END\n  " ` { \\\n  END 200'],
    ['caddy', 'respond \\<<END\nrespond <<END 200\nrespond "<<END\n"'],
    ['caddy', '@a {\n\tpath_regexp ^/a{2}\\.$\n}\nrespond @a "{"'],
    ['nginx', ''],
    ['nginx', `add_header A "it's; }\\"" always; # "{`],
    ['nginx', `set $a b"c'$\{d}#e};`],
    ['nginx', 'if ($a ~ "^b{2}") { return 403;}'],
    ['nginx', 'access_by_lua_block {\n if #t > 0 then t = {\n ngx.say("a }") } end -- \' }\n s = [=[ ]] } ]=] }'],
    ['haproxy', '.if defined(A)\n.if 1\n.endif\n.elif 0\n.else\n.endif # .if\n# backend a'],
    ['haproxy', 'http-request cache-use cache\nacl backend path /backend'],
  ])('%s accepts %j', (proxy, text) => {
    expect(findFault(proxy, name, text)).toBeUndefined();
  });
});

it('knows that Caddy 2.6 has no heredocs', () => {
  expect(findFault('caddy', 'a.test', 'respond <<END', '2.6.2')).toBeUndefined();
  expect(findFault('caddy', 'a.test', 'respond <<END\n"\nEND', '2.6.2')).toBe('unclosed quote in a.test.conf:2');
});

it.each(['backend', 'defaults', 'peers', 'userlist'])("allows HAProxy's %s section only in global.conf", (section) => {
  const text = `# first\n  ${section} a`;
  expect(findFault('haproxy', 'global', text)).toBeUndefined();
  for (const name of ['a.test', 'snippets/a'])
    expect(findFault('haproxy', name, text)).toContain(`"${section}" in ${name}.conf:2`);
});

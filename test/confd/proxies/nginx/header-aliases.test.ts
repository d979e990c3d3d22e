import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { HEADER } from '../../../../confd/proxies/common/setup.ts';
import { canRemoveAliases, removeAliases } from '../../../../confd/proxies/nginx/header-aliases.ts';

function include(text: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'roster-aliases-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'file'), text);
  return `include ${directory}/file;`;
}

it('removes the aliases in the block that sets the header', () => {
  const text =
    'location /a { grpc_set_header A-B 1; }\nlocation /b { proxy_set_header C-D 1; proxy_set_header C_D 2; }\nproxy_set_header E-F 1; # end';
  expect(removeAliases(text)).toBe(
    `${text.replace('A-B 1; ', 'A-B 1; grpc_set_header a_b ""; ')}\nproxy_set_header e_f "";`,
  );
});

it('follows includes', () => {
  const text = include('proxy_set_header Remote-User $user;');
  expect(canRemoveAliases([text], '')).toBe(true);
  expect(removeAliases(text)).toBe(`${text}\nproxy_set_header remote_user "";`);
});

it('cannot reach a block in an included file, or a hand-written site', () => {
  const block = 'location / { proxy_set_header Remote-User $user; }';
  expect(canRemoveAliases([include(block)], '')).toBe(false);
  expect(canRemoveAliases([], `http { ${include(`server { ${block} }`)} }`)).toBe(false);
  expect(canRemoveAliases([], 'http { include sites/*/*; }')).toBe(false);
  expect(canRemoveAliases([], `http { server { root /srv; } ${include(`${HEADER}\nserver { ${block} }`)} }`)).toBe(
    true,
  );
});

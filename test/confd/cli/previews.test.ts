import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runConfd } from '../../../confd/cli/cli.ts';
import { silentLogger } from '../../../lib/log/log.ts';

/**
 * Simulates previewing a server's configuration on a laptop that lacks everything needed only for writing the files.
 */
it("previews work without the server's users, directories, executables, sockets or certificates", async () => {
  const directory = await mkdtemp(join(tmpdir(), 'roster-previews-'));
  const busy = createServer();
  await new Promise<void>((resolve) => busy.listen(0, '127.0.0.1', resolve));
  try {
    for (const name of ['conf.d', 'templates']) await mkdir(join(directory, name));
    const address = `127.0.0.1:${(busy.address() as AddressInfo).port}`;
    await writeFile(
      join(directory, 'confd.toml'),
      `client_cert = "/nowhere/cert.pem"\nclient_key = "/nowhere/key.pem"\nclient_cakeys = "/nowhere/ca.pem"\nlisten = "${address}"\n`,
    );
    await writeFile(join(directory, 'templates/t'), 'x {{getv "/a"}}\n');
    await writeFile(join(directory, 'v.yaml'), 'a: "1"\n');
    await writeFile(
      join(directory, 'conf.d/t.toml'),
      `[template]
src = "t"
dest = "${directory}/etc/nginx/nginx.conf"
keys = ["/a"]
owner = "nginx-of-the-server"
group = "nginx-of-the-server"
mode = "0640"
create_dest_dirs = false
backup = 3
check_cmd = "/nowhere/nginx -t -c {{src}}"
exec_cmd = "/nowhere/haproxy"
haproxy_socket = "/nowhere/admin.sock"
probe_cmd = "/nowhere/probe"
rollback = true
`,
    );
    const warnings: string[] = [];
    const log = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
    const preview = async (...argv: string[]) => {
      const printed: string[] = [];
      const code = await runConfd(['--confdir', directory, ...argv], new AbortController().signal, {
        environment: {},
        log,
        print: (text) => void printed.push(text),
        printBytes: (bytes) => void printed.push(Buffer.from(bytes).toString()),
        complain: (text) => void printed.push(text),
      });
      return { code, printed: printed.join('') };
    };
    const values = ['--backend', 'file', '--file', join(directory, 'v.yaml')];
    const missing = ['owner: unknown user', 'group: unknown group'].map(
      (reason) => `${reason} "nginx-of-the-server" on this host`,
    );
    const warningOutput = missing.map((warning) => `warning: ${directory}/conf.d/t.toml: ${warning}\n`).join('');
    expect(await preview('--check-config')).toEqual({
      code: 0,
      printed: `${warningOutput}1 template: no errors found\n`,
    });
    expect(await preview('--stdout', ...values)).toEqual({ code: 0, printed: 'x 1\n' });
    const { code, printed } = await preview('--onetime', '--noop', ...values);
    expect({ code, printed }).toEqual({ code: 0, printed: expect.stringContaining('+x 1\n') });
    expect(warnings).toEqual([...missing, ...missing]);
    expect((await readdir(directory)).sort()).toEqual(['conf.d', 'confd.toml', 'templates', 'v.yaml']);

    // Outside of a preview, the missing user is an error.
    await writeFile(join(directory, 'confd.toml'), '');
    expect((await preview('--onetime', ...values)).code).toBe(1);
    expect(existsSync(join(directory, 'etc'))).toBe(false);
  } finally {
    busy.close();
    await rm(directory, { recursive: true, force: true });
  }
});

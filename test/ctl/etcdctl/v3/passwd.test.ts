import { describe, expect, it, onTestFinished } from 'vitest';
import { startEmbedded } from '../../../support/embedded.ts';
import { rosterctl } from '../../run-ctl.ts';
import { stores } from '../../stores.ts';

describe.each(stores)('user passwd on %s', (_name, start) => {
  it('reports success only if the new password works', async () => {
    const store = await start();
    onTestFinished(() => store.stop());
    const run = (line: string) =>
      rosterctl(line.split(' '), { env: { ETCDCTL_ENDPOINTS: store.endpoint }, stdin: 'new\n' });
    const passwd = (name: string) => run(`user passwd ${name} --interactive=false --user root:old`);
    for (const line of ['user add root:old', 'user grant-role root root', 'user add ann --no-password'])
      await run(line);
    expect(await passwd('ann')).toMatchObject({ code: 0, stderr: expect.stringContaining('cannot test the password') });
    await run('auth enable');
    expect(await passwd('ann')).toEqual({ code: 1, stdout: '', stderr: expect.stringContaining('--no-password') });
    expect(await passwd('root')).toEqual({ code: 0, stdout: 'Password updated\n', stderr: '' });
  });
});

it('the console rejects a password change for a passwordless user, while the RPC ignores it as etcd does', async () => {
  const store = await startEmbedded();
  onTestFinished(() => store.stop());
  for (const user of [['ann', '--no-password'], ['bob:old']])
    await rosterctl(['--endpoints', store.endpoint, 'user', 'add', ...user]);
  const origin = `http://${store.endpoint}`;
  const session = await fetch(`${origin}/console/api/session`);
  const { token } = (await session.json()) as { token: string };
  const headers = { origin, cookie: session.headers.get('set-cookie')!.split(';')[0]!, 'x-roster-token': token };
  const changePassword = async (basePath: string, name: string) => {
    const body = JSON.stringify({ name, password: 'new' });
    const response = await fetch(`${origin}${basePath}/v3/auth/user/changepw`, { method: 'POST', headers, body });
    return [response.status, await response.text()];
  };
  expect(await changePassword('/console/api', 'ann')).toEqual([400, expect.stringContaining('--no-password')]);
  expect((await changePassword('/console/api', 'bob'))[0]).toBe(200);
  expect((await changePassword('', 'ann'))[0]).toBe(200);
});

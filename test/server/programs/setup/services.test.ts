import { symlinkSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  assertFilesNotShared,
  checkDataDir,
  SERVICES,
  startService,
} from '../../../../server/programs/setup/services.ts';
import { createDirectory, createPki } from './directory.ts';

it("a service cannot take over another service user's key", async () => {
  const { path } = await createPki();
  const backup = { ...SERVICES.backup, settings: path('settings') };
  writeFileSync(backup.settings, `ETCDCTL_KEY=${path('root/key.pem')}`);
  symlinkSync(path('root'), path('link'));
  const check = (user: string, bundle: string) => () =>
    assertFilesNotShared(user, [path(`${bundle}/key.pem`)], [backup]);
  expect(check(SERVICES.agent.user, 'link')).toThrow('roster-backup.timer would lose access');
  expect(check(SERVICES.agent.user, 'a')).not.toThrow();
  expect(check(backup.user, 'root')).not.toThrow();
});

it("a data directory must be writable by the unit's user and inside its sandbox", () => {
  const directory = createDirectory();
  const unit: Record<string, string> = {
    User: userInfo().username,
    ProtectSystem: 'strict',
    ProtectHome: 'no',
    PrivateTmp: 'no',
    ReadWritePaths: `-/missing -${directory}`,
  };
  const check = (changes: typeof unit) => () => checkDataDir(directory, (name) => changes[name] ?? unit[name] ?? '');
  expect(check({})).not.toThrow();
  expect(check({ User: 'nobody' })).toThrow('install -d -o nobody');
  expect(check({ ReadWritePaths: '' })).toThrow('ReadWritePaths=');
});

it('a service that does not start is reported with the end of its log', () => {
  const directory = createDirectory();
  const install = (name: string, script: string): void =>
    writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  install('systemctl', '[ "$1" = enable ] || { echo "Job failed." >&2; exit 1; }');
  install('journalctl', 'echo "cannot enroll as a: the join token has expired"');
  vi.stubEnv('PATH', directory);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(() => startService(SERVICES.agent)).toThrow(
    'failed to start: Job failed.\n  cannot enroll as a: the join token has expired\nSee: journalctl -u roster-registrator',
  );
});

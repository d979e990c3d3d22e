import { symlinkSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { expect, it } from 'vitest';
import { assertFilesNotShared, checkDataDir, SERVICES } from '../../../../server/programs/setup/services.ts';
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

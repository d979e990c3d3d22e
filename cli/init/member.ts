/** `roster init member`: configures the packaged unit as a member of a new cluster. */

import { randomBytes } from 'node:crypto';
import { shell } from '../../core/util/shell-words.ts';
import { parseFlags } from '../../lib/flags/table.ts';
import { parseMembers, resolveMembers } from '../../server/programs/setup/addresses.ts';
import { MemberSetup, memberFlags, resolveNameAndAddress } from '../../server/programs/setup/member-setup.ts';
import { SERVICES } from '../../server/programs/setup/services.ts';
import { SettingsFile } from '../../server/programs/setup/settings-file.ts';
import { checkExistingData } from './existing-data.ts';

const EXISTING_DATA_NOTE = `
The data directory already belongs to a cluster. These settings change neither
its membership nor its users, and do not enable authentication.
`;

export async function initMember(args: readonly string[]): Promise<string> {
  const { values } = parseFlags(memberFlags, args, {});
  const { name, address } = resolveNameAndAddress(values);
  const setup = new MemberSetup(values, name, resolveMembers(name, values, address));
  const { file } = setup;
  const identity = setup.readIdentity();
  const isNew = identity === undefined;
  setup.setFounders(values);
  if (!isNew) {
    const expected = { self: name, members: [...parseMembers(values.members).keys()] };
    await checkExistingData(
      setup.flags['data-dir'],
      identity.memberId,
      expected,
      new SettingsFile(file.path).variables,
    );
  }
  // This enables authentication before the first client connects. Root logs in by certificate, so the members need not
  // agree on a password, and none has to be distributed.
  if (values.tls !== '' && file.variables.ETCD_ROOT_PASSWORD_FILE === undefined && isNew) {
    file.setDefault('ETCD_ROOT_PASSWORD', randomBytes(24).toString('base64url'));
  }
  await setup.save();
  const { unit } = SERVICES.member;
  // The unit does not become ready until a quorum of members has started.
  const startUnit = `systemctl ${isNew ? 'enable --now' : 'restart'} --no-block ${unit}`;
  const start = setup.isPackaged ? startUnit : shell`roster serve --env-file ${file.path}`;
  return `wrote ${file.path}\n${isNew ? '' : EXISTING_DATA_NOTE}\nTo start this member:\n  ${start}\n`;
}

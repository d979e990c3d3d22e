/** `roster join`: adds this host to a running cluster. */
import { Client } from '../../../client/etcd/client.ts';
import {
  loadCredentials,
  loadTls,
  selectAuthMethod,
  splitEndpoints,
  withEtcdctlVariables,
} from '../../../client/flags/connection.ts';
import type { TlsOptions } from '../../../client/transport/tls.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { UsageError } from '../../../core/util/usage-error.ts';
import type { Environment } from '../../../lib/flags/environment.ts';
import { describeFlags } from '../../../lib/flags/help.ts';
import { type FlagTable, type FlagValues, parseFlags, splitOperands } from '../../../lib/flags/table.ts';
import { duration, list, literal, text } from '../../../lib/flags/values.ts';
import { checkAddress, parseMembers, toEndpointUrl } from '../setup/addresses.ts';
import { resolveBundleFiles } from '../setup/bundle.ts';
import { MemberSetup, memberFlags, resolveNameAndAddress } from '../setup/member-setup.ts';
import { JoinOperation } from './join.ts';

export const joinFlags = {
  replace: text('', 'name or ID of a dead member to remove first'),
  ...memberFlags,
  members: list(
    'for an init container with --output: the members that bootstrap the cluster instead of joining it, as NAME=ADDRESS',
  ),
  cacert: literal('', 'CA certificates for verifying the cluster (default: from --tls)'),
  cert: literal('', 'client certificate of a user with the root role'),
  key: literal('', 'private key for --cert'),
  'token-file': literal('', 'file that contains an API token of a user with the root role (or set ROSTER_TOKEN)'),
  user: literal('', 'user with the root role, as NAME or NAME:PASSWORD'),
  'password-file': literal('', 'file that contains the password for --user'),
  timeout: duration(300_000, 0, 'how long to wait for the cluster and for the promotion'),
} as const satisfies FlagTable;

export const JOIN_HELP = `usage: roster join ENDPOINT[,ENDPOINT]... [flags]

Adds this host to a running cluster as a learner, writes /etc/default/roster,
starts the service, and waits until the member has caught up and votes. If the
command is interrupted, repeat it. It never deletes a data directory.

  roster join 10.0.0.1 --name d --address 10.0.0.4
  roster join 10.0.0.1 --replace c --tls DIR --cert root.pem --key root.key

Credentials can also be set with the ETCDCTL_* variables, and are not saved.

${describeFlags(joinFlags)}`;

/** Rejects with a UsageError or RosterError. */
export async function runJoin(
  args: readonly string[],
  environment: Environment,
  report: (line: string) => void,
): Promise<void> {
  if (args.some((arg) => /^--?(?:help|h)$/.test(arg))) return report(JOIN_HELP);
  const { operands, flagArgs } = splitOperands(joinFlags, args);
  const { values } = parseFlags(joinFlags, flagArgs, {});
  const addresses = operands.flatMap(splitEndpoints);
  if (addresses.length === 0) throw new UsageError('roster join requires the address of a running member');
  const founders = parseMembers(values.members);
  if (founders.size > 0 && (values.output === '' || values.replace !== '')) {
    throw new UsageError('--members requires --output, and cannot be combined with --replace');
  }
  const { name, address } = resolveNameAndAddress(values);
  const setup = new MemberSetup(values, name, founders.has(name) ? founders : new Map([[name, checkAddress(address)]]));
  const { client, endpoints, tls } = connect(addresses, values, environment);
  try {
    const join = new JoinOperation({
      client,
      endpoints,
      tls,
      setup,
      replace: values.replace,
      timeoutMs: values.timeout,
      report,
    });
    await (founders.size > 0 ? join.runAtStartup(founders.has(name)) : join.run());
  } catch (error) {
    if (!(error instanceof RosterError) || (error.code !== 'UserEmpty' && error.code !== 'PermissionDenied'))
      throw error;
    const text = 'joining requires the root role; set --cert and --key, or --user';
    throw otherError(GrpcStatus.PERMISSION_DENIED, text, { cause: error });
  } finally {
    client.close();
  }
}

function connect(
  addresses: readonly string[],
  values: FlagValues<typeof joinFlags>,
  environment: Environment,
): { client: Client; endpoints: string[]; tls: TlsOptions | undefined } {
  const given = {
    endpoints: addresses,
    cacert: values.cacert || (values.tls === '' ? undefined : resolveBundleFiles(values.tls).ca),
    cert: values.cert || undefined,
    key: values.key || undefined,
    tokenFile: values['token-file'] || undefined,
    user: values.user || undefined,
    passwordFile: values['password-file'] || undefined,
  };
  const settings = withEtcdctlVariables(given, environment);
  // The new member will require a client certificate, even if the others do not.
  if (values.tls !== '' && settings.cert === undefined && !values['client-cert-optional']) {
    throw new UsageError('--tls requires the --cert and --key of a user with the root role, or --client-cert-optional');
  }
  const tls = loadTls(settings);
  const endpoints = addresses.map((address) => toEndpointUrl(address, tls !== undefined));
  return {
    client: new Client({ endpoints, ...(tls && { tls }), ...loadCredentials(selectAuthMethod(settings)) }),
    endpoints,
    tls,
  };
}

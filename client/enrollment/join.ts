/** Turns a join file into the connection settings of a client that enrolls by itself. */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { parseEndpoint } from '../transport/address.ts';
import type { Credentials } from '../transport/login.ts';
import type { TlsOptions } from '../transport/tls.ts';
import { HostEnroller } from './enroller.ts';
import { HostIdentity, type HostOptions } from './host-identity.ts';

export interface JoinOptions extends HostOptions {
  /** Replace the endpoints in the join token. */
  readonly endpoints?: readonly string[] | undefined;
  readonly checkInIntervalMs?: number | undefined;
}

export interface JoinedConnection extends Credentials {
  readonly endpoints: string[];
  readonly tls: TlsOptions;
}

/** Contacts no server, so a host can start during an outage. Throws a RosterError if a file or endpoint is unusable. */
export function prepareJoin(options: JoinOptions): JoinedConnection {
  const host = new HostIdentity(options);
  const endpoints = [...(options.endpoints ?? host.settings.endpoints)];
  const plaintext = endpoints.find((endpoint) => !parseEndpoint(endpoint, true).secure);
  if (plaintext !== undefined) {
    throw otherError(GrpcStatus.INVALID_ARGUMENT, `a join token requires TLS, but ${plaintext} does not use it`);
  }
  return {
    endpoints,
    tls: host.tls,
    token: host.credential.secret,
    createEnroller: () => new HostEnroller(host, { ...options, endpoints }),
  };
}

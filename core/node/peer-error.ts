/**
 * Converts an error to its peer wire format. etcd errors are identified by their message, others by status and message.
 */
import { errorFromText, type GrpcStatus, type RosterError } from '../errors.ts';
import type { PeerError } from './peer-message.ts';

export function toPeerError({ status, message }: RosterError): PeerError {
  return { status, text: message };
}

export function fromPeerError({ status, text }: PeerError): RosterError {
  return errorFromText(status as GrpcStatus, text);
}

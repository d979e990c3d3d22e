/// <reference types="node" preserve="true" />
/** The public interface of the package: the client, its types and errors. */
export { type ErrorCode, type ErrorKind, GrpcStatus, RosterError } from '../core/errors.ts';
export { type ByteString, byteStringToUtf8, fromByteString } from '../core/util/bytes.ts';
export type {
  AlarmMember,
  Compare,
  DeleteRangeResponse,
  Event,
  KeyValue,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseTimeToLiveResponse,
  Member,
  MemberListResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseHeader,
  ResponseOp,
  StatusResponse,
  TxnRequest,
  TxnResponse,
} from '../core/wire/messages.ts';
export { CompareResult, CompareTarget, EventType, FilterType, SortOrder, SortTarget } from '../core/wire/messages.ts';
export type { ConfigTree } from '../model/config/tree.ts';
export type { Change, Changes, ChangesOptions } from './app/changes.ts';
export { readPasswordFile, readTlsFiles, readTokenFile } from './app/credential-files.ts';
export type { Entry } from './app/entry.ts';
export type { EntryOptions, GetOptions, HistoryOptions, PastChange } from './app/history.ts';
export type { Listing, ListOptions, Page } from './app/listing.ts';
export { type ConnectTarget, connect, RosterClient } from './app/roster-client.ts';
export {
  type Condition,
  key,
  type Operation,
  prefix,
  type Results,
  type Transaction,
  type TransactionResult,
} from './app/transaction.ts';
export type { DeleteOptions, PutOptions } from './app/writes.ts';
export type { PickOptions, ResolveOptions, Service, ServiceInstance } from './catalog/service.ts';
export type { Config, ConfigOptions } from './config/config.ts';
export type { StandardSchema } from './config/standard-schema.ts';
export { Client, type ClientOptions } from './etcd/client.ts';
export type * from './kv/api.ts';
export { keyBytes, prefixRange } from './kv/key.ts';
export type { LeaseReference } from './kv/lease-reference.ts';
export type { Freshness, StaleCause } from './mirror/freshness.ts';
export type { Author } from './options/authorship.ts';
export type { KeptKey } from './presence/kept-key.ts';
export type { KeepOptions } from './presence/kept-keys.ts';
export { Gate, type MeetingOptions, meet, type Participant } from './recipes/barrier.ts';
export { Counter } from './recipes/counter.ts';
export { type CampaignOptions, campaign, type Leadership, lead, leaderOf, observe } from './recipes/election.ts';
export {
  acquireLock,
  acquireReadLock,
  acquireWriteLock,
  type HeldLock,
  type LockOptions,
  tryLock,
  withLock,
} from './recipes/lock.ts';
export { Queue } from './recipes/queue.ts';
export { type AtomicallyOptions, atomically, type Memory } from './recipes/stm.ts';
export { publish, subscribe, type TopicItem } from './recipes/topic.ts';
export { type Job, WorkQueue, type WorkQueueOptions } from './recipes/work-queue.ts';
export type { InstanceDetails, RegisterOptions, Registration } from './registration/registration.ts';
export type { TlsOptions } from './transport/tls.ts';

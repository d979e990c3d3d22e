/**
 * Interprets the transcripts in testdata/. A block consists of commands, `----`, the output and a blank line; `#`
 * starts a comment. testdata/README.md lists the commands. The format follows etcd's raft interaction tests.
 */
import { decodeConfChange } from '../../../core/raft/conf-change.ts';
import { type Message, RaftMessageType, type SnapshotMetadata } from '../../../core/raft/messages.ts';
import type { Ready } from '../../../core/raft/ready.ts';
import { EntryType, type LogEntry } from '../../../core/wire/stored.ts';
import { Cluster, type ClusterOptions, decodeEntryData, formatHardState, toBytes } from './cluster.ts';
import { formatConf, formatConfChange, parseConfChange } from './conf-text.ts';

const TYPE_NAMES = new Map<number, string>(
  Object.entries(RaftMessageType.values).map(([name, value]) => [value, name]),
);

function formatEntry(entry: LogEntry): string {
  if (entry.type === EntryType.values.CONF_CHANGE)
    return `${entry.index}/t${entry.term} {${formatConfChange(decodeConfChange(entry))}}`;
  return `${entry.index}/t${entry.term}${entry.data.length === 0 ? '' : ` ${JSON.stringify(decodeEntryData(entry))}`}`;
}

function formatEntries(entries: readonly LogEntry[]): string {
  return `[${entries.map(formatEntry).join(', ')}]`;
}

function formatSnapshot({ index, term, conf_state }: SnapshotMetadata): string {
  return `snapshot of ${index}/t${term} with ${formatConf(conf_state!)}`;
}

function formatMessage(message: Message): string {
  const name = TYPE_NAMES.get(message.type)!;
  const parts = [`${message.from}->${message.to} ${name} term ${message.term}`];
  const position = `${message.index}/t${message.log_term}`;
  if (name === 'VOTE' || name === 'PRE_VOTE') parts.push(`log ends at ${position}`);
  if (name.endsWith('VOTE_RESPONSE')) parts.push(message.reject ? 'refused' : 'granted');
  if (name === 'APPEND') parts.push(`after ${position}`, `commit ${message.commit}`, formatEntries(message.entries));
  if (name === 'APPEND_RESPONSE') {
    if (message.needs_snapshot) parts.push('needs a snapshot');
    else if (message.reject)
      parts.push(`refused after ${message.index}`, `try ${message.reject_hint}/t${message.log_term}`);
    else parts.push(`holds up to ${message.index}`);
  }
  if (name === 'HEARTBEAT') parts.push(`commit ${message.commit}`);
  if (message.snapshot !== undefined) parts.push(formatSnapshot(message.snapshot));
  if (message.transfer) parts.push('for the leader');
  if (message.refill > 0n) parts.push(`${name === 'APPEND' ? 'refilled' : 'refilling'} ${message.refill}`);
  if (message.context > 0) parts.push(`read round ${message.context}`);
  return parts.join(', ');
}

export class Transcript {
  #cluster = new Cluster(1);
  readonly #outputLines: string[] = [];
  /** Nodes whose writes become durable only through the `persist` command. */
  readonly #slowDisks = new Set<bigint>();

  /** Runs the commands of one block and returns the output. */
  run(commands: readonly string[]): string {
    this.#outputLines.length = 0;
    for (const command of commands) {
      const [name, ...words] = command.split(/\s+/);
      const handler = this.#commands[name!];
      if (handler === undefined) throw new Error(`unknown command: ${command}`);
      handler(words);
    }
    return this.#outputLines.length === 0 ? 'ok' : this.#outputLines.join('\n');
  }

  readonly #commands: Record<string, (words: string[]) => void> = {
    nodes: ([size, ...settings]) => this.#createCluster(Number(size), settings),
    campaign: ([id]) => this.#raft(id).campaign(),
    tick: ([id, count = '1']) => {
      for (let i = 0; i < Number(count); i++) this.#raft(id).tick();
    },
    propose: ([id, ...values]) => {
      this.#printRejection(id, this.#raft(id).propose(values.map(toBytes)));
    },
    add: ([id]) => void this.#cluster.add(Number(id)),
    change: ([id, ...words]) =>
      this.#printRejection(id, this.#raft(id).proposeConfChange(parseConfChange(words.join(' ')))),
    leave: ([id]) => this.#printRejection(id, this.#raft(id).proposeConfChange(parseConfChange(''))),
    transfer: ([id, to]) => this.#printRejection(id, this.#raft(id).transferLeadership(BigInt(to!))),
    unreachable: ([id, to]) => this.#raft(id).reportUnreachable(BigInt(to!)),
    read: ([id, context]) => {
      this.#printRejection(id, this.#raft(id).readIndex(BigInt(context!)));
    },
    ready: ([id]) => {
      if (this.#raft(id).hasReady()) this.#processReady(BigInt(id!));
      else this.#print(`${id} has nothing to do`);
    },
    persist: ([id, count = '1']) => {
      for (let i = 0; i < Number(count); i++) this.#persist(BigInt(id!));
    },
    deliver: (words) => {
      for (const message of this.#selectMessages(words)) this.#deliver(message);
    },
    drop: (words) => {
      for (const message of this.#selectMessages(words)) {
        this.#cluster.drop(message);
        this.#print(`lost: ${formatMessage(message)}`);
      }
    },
    settle: () => this.#settle(),
    quietly: ([name, ...words]) => {
      const length = this.#outputLines.length;
      this.#commands[name!]!(words);
      this.#outputLines.length = length;
    },
    crash: ([id]) => {
      const member = this.#cluster.member(BigInt(id!));
      const { writes } = member;
      member.crash();
      const { entries, hardState } = member.disk.restoredState;
      this.#print(
        `${id} loses ${writes.length} writes; its disk has ${formatEntries(entries)}, ${formatHardState(hardState)}`,
      );
    },
    'lose-log': ([id, life]) => {
      const member = this.#cluster.member(BigInt(id!));
      member.loseLog(BigInt(life!));
      this.#print(
        `${id} begins again after ${member.appliedIndex}, ${formatHardState(member.disk.restoredState.hardState)}`,
      );
    },
    compact: ([id, index]) => {
      this.#cluster.member(BigInt(id!)).compact(Number(index));
    },
    cut: (ids) => this.#cluster.isolate(...ids.map(Number)),
    heal: () => this.#cluster.heal(),
    'slow-disk': ([id]) => void this.#slowDisks.add(BigInt(id!)),
    'fast-disk': ([id]) => void this.#slowDisks.delete(BigInt(id!)),
    status: () => {
      for (const { id, raft } of this.#cluster.members.values())
        this.#print(`${id} ${raft.role}, term ${raft.term}, leader ${raft.leader}, commit ${raft.committed}`);
    },
    members: ([id]) => {
      const raft = this.#raft(id);
      this.#print(`${id} has ${formatConf(raft.confState)}`);
      for (const other of this.#cluster.members.keys()) {
        const progress = other === raft.id ? undefined : raft.progress(other);
        if (progress === undefined) continue;
        const refilling = progress.refilling > 0n ? `, refilling ${progress.refilling}` : '';
        this.#print(`  ${other} ${progress.state}, match ${progress.match}${refilling}`);
      }
    },
    log: ([id]) => {
      const { log } = this.#raft(id);
      const entries: LogEntry[] = [];
      for (let index = log.firstIndex; index <= log.lastIndex; index++) entries.push(log.entry(index));
      this.#print(`${id} ${formatEntries(entries)}, commit ${log.committed}, on disk up to ${log.stable}`);
    },
  };

  #createCluster(size: number, settings: string[]): void {
    const options: Record<string, boolean | number> = {};
    for (const setting of settings) {
      const [name, value] = setting.split('=');
      options[name!] = value === undefined ? true : Number(value);
    }
    this.#cluster = new Cluster(size, options as ClusterOptions);
  }

  #raft(id: string | undefined) {
    return this.#cluster.raft(BigInt(id!));
  }

  #printRejection(id: string | undefined, error: Error | undefined): void {
    if (error !== undefined) this.#print(`${id} refuses: ${error.message}`);
  }

  #print(line: string): void {
    this.#outputLines.push(line);
  }

  /** Selects messages by route: `2` (all messages to node 2), `1->2` or `1->2 VOTE`. */
  #selectMessages([route, type]: string[]): Message[] {
    const [from, to] = route!.includes('->') ? route!.split('->') : ['', route];
    return this.#cluster.inFlightMessages.filter(
      (message) =>
        (from === '' || message.from === BigInt(from!)) &&
        (to === '' || message.to === BigInt(to!)) &&
        (type === undefined || TYPE_NAMES.get(message.type) === type),
    );
  }

  #processReady(id: bigint): void {
    const raft = this.#cluster.raft(id);
    const previousRole = raft.role;
    const ready = this.#cluster.ready(id);
    this.#printReady(id, ready);
    if (raft.role !== previousRole) this.#print(`${id} becomes ${raft.role} of term ${raft.term}`);
  }

  #printReady(id: bigint, ready: Ready): void {
    if (ready.sequence > 0) {
      const parts = [];
      if (ready.snapshot !== undefined) parts.push(formatSnapshot(ready.snapshot));
      if (ready.entries.length > 0) parts.push(formatEntries(ready.entries));
      if (ready.hardState !== undefined) parts.push(formatHardState(ready.hardState));
      this.#print(`${id} writes #${ready.sequence}: ${parts.join('; ')}`);
    }
    for (const message of ready.messages) this.#print(`  ${formatMessage(message)}`);
    if (ready.committedEntries.length > 0) this.#print(`${id} applies ${formatEntries(ready.committedEntries)}`);
    for (const { index, type } of ready.committedEntries)
      if (type === EntryType.values.CONF_CHANGE)
        this.#print(`${id} has ${formatConf(this.#cluster.member(id).confAt(index))}`);
    for (const { context, index } of ready.readStates) this.#print(`${id} may serve read ${context} at ${index}`);
  }

  #persist(id: bigint): void {
    const raft = this.#cluster.raft(id);
    const previousRole = raft.role;
    const write = this.#cluster.member(id).writes[0];
    if (write === undefined) {
      this.#print(`${id} has no write under way`);
      return;
    }
    this.#cluster.persist(id);
    this.#print(`${id} has #${write.sequence} on disk`);
    this.#printRoleChange(id, previousRole);
  }

  #deliver(message: Message): void {
    const previousRole = this.#cluster.raft(message.to).role;
    this.#cluster.deliver(message);
    this.#printRoleChange(message.to, previousRole);
  }

  #printRoleChange(id: bigint, previousRole: string): void {
    const { role, term } = this.#cluster.raft(id);
    if (role !== previousRole) this.#print(`${id} becomes ${role} of term ${term}`);
  }

  /** Runs until nothing is left to do, except for writes on slow disks. */
  #settle(): void {
    for (let moved = true; moved;) {
      moved = false;
      for (const { id, raft, writes } of this.#cluster.members.values()) {
        for (; raft.hasReady(); moved = true) this.#processReady(id);
        for (; writes.length > 0 && !this.#slowDisks.has(id); moved = true) this.#persist(id);
      }
      for (const message of [...this.#cluster.inFlightMessages]) {
        if (!this.#cluster.inFlightMessages.includes(message)) continue;
        this.#deliver(message);
        moved = true;
      }
    }
  }
}

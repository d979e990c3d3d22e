/**
 * A long response as one JSON object that is written while it is read, under the client's flow control. Its text is the
 * same as if the whole message had been converted at once. An error after the first byte breaks the connection off,
 * because a partial response must not be mistaken for a complete one.
 */
import type { RosterError } from '../../../core/errors.ts';
import { decode } from '../../../core/wire/binary.ts';
import { toJson } from '../../../core/wire/json.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import type { PiecedReply, PieceSink } from '../../../lib/grpc/call/pieced-reply.ts';
import { LONG_READ_BUFFER_BYTES, TextBody } from '../http/text-body.ts';

export function piecedJson(type: MessageType<object>, reply: PiecedReply): ReadableStream<Uint8Array> {
  const body = new TextBody(LONG_READ_BUFFER_BYTES);
  const answer = new PiecedAnswer(type, body);
  body.onDrain = () => reply.drained();
  body.onLeave = () => reply.cancel();
  reply.begin(answer);
  return body.stream;
}

/** The beginning of a list, which is the only field of its piece. */
const LIST = /^"\w+":\[/;

class PiecedAnswer implements PieceSink {
  readonly #type: MessageType<object>;
  readonly #body: TextBody;
  /** The beginning of the open list, which the next piece may continue. */
  #list: string | undefined;
  #first = true;

  constructor(type: MessageType<object>, body: TextBody) {
    this.#type = type;
    this.#body = body;
  }

  write(piece: Uint8Array): boolean {
    const fields = toJson(this.#type, decode(this.#type, piece)).slice(1, -1);
    const list = LIST.exec(fields)?.[0];
    if (list !== undefined && list === this.#list) return this.#body.write(`,${fields.slice(list.length, -1)}`);
    if (fields === '') return !this.#body.full;
    const before = this.#first ? '{' : `${this.#closing},`;
    this.#first = false;
    this.#list = list;
    return this.#body.write(before + (list === undefined ? fields : fields.slice(0, -1)));
  }

  end(): void {
    this.#body.write(this.#first ? '{}' : `${this.#closing}}`);
    this.#body.end();
  }

  fail(error: RosterError): void {
    this.#body.breakOff(error);
  }

  get #closing(): string {
    return this.#list === undefined ? '' : ']';
  }
}

/** Reads the numeric fields and the value offsets of an encoded key-value pair without decoding the rest. */
import { Reader } from '../wire/reader.ts';

/** Protobuf tags (field number and wire type) of the mvccpb.KeyValue fields. */
const TAGS = { created: 0x10, modified: 0x18, version: 0x20, value: 0x2a } as const;

export class PairFields {
  create_revision = 0;
  mod_revision = 0;
  version = 0;
  /** Offsets of the value field's tag, its first byte, and its end. All three are equal if there is no value. */
  valueField = 0;
  valueStart = 0;
  valueEnd = 0;

  /** Overwrites all fields with the values from `pair` and returns this object. */
  read(pair: Uint8Array): this {
    this.create_revision = 0;
    this.mod_revision = 0;
    this.version = 0;
    this.valueField = 0;
    this.valueStart = 0;
    this.valueEnd = 0;
    const reader = new Reader(pair, 0, pair.length);
    while (reader.at < pair.length) {
      const start = reader.at;
      const tag = reader.readTag();
      if (tag === TAGS.created) this.create_revision = reader.readSignedInteger();
      else if (tag === TAGS.modified) this.mod_revision = reader.readSignedInteger();
      else if (tag === TAGS.version) this.version = reader.readSignedInteger();
      else if (tag === TAGS.value) {
        this.valueField = start;
        this.valueEnd = reader.readDelimitedEnd();
        this.valueStart = reader.at;
        reader.at = this.valueEnd;
      } else reader.skip(tag & 7);
    }
    return this;
  }
}

/** Encodes Go values as YAML, in the layout of Go's yaml.v2. Errors never quote the input, which may be secret. */
import { isUtf8 } from 'node:buffer';
import type { ByteString } from '../../core/util/bytes.ts';
import { loadYaml } from '../formats/yaml-package.ts';
import type { Budget } from './budget.ts';
import { GoCallError } from './errors.ts';
import { getObjectEntries, writeJson } from './json.ts';
import { GoInteger, GoList, type GoValue } from './values.ts';

/** Encoding a value takes about as long as this many template steps. */
const STEPS_PER_VALUE = 30;
const INDENT_BYTES = 2;

const OPTIONS = {
  // Quotes strings such as `no` and `1:30`, which YAML 1.1 parsers read as other types.
  compat: 'yaml-1.1',
  indentSeq: false,
  lineWidth: 0,
  doubleQuotedAsJSON: true,
  aliasDuplicateObjects: false,
} as const;

/** Returns the document without a final newline. */
export function writeYaml(value: GoValue, budget: Budget): ByteString {
  const { Scalar, stringify } = loadYaml();
  let bytes = 0;
  const convertString = (text: ByteString): unknown => {
    bytes += text.length;
    budget.chargeString(bytes, text.length);
    const buffer = Buffer.from(text, 'latin1');
    if (!isUtf8(buffer)) throw new GoCallError('a string that is not UTF-8 cannot be encoded as YAML');
    const scalar = new Scalar(buffer.toString());
    // The value of a block scalar would depend on the text that the template puts after it. In YAML 1.1, `<<` is the merge
    // key, and `=` is the default value key.
    if (text.includes('\n') || text === '<<' || text === '=') scalar.type = Scalar.QUOTE_DOUBLE;
    return scalar;
  };
  const convert = (item: GoValue, depth: number): unknown => {
    budget.spend(STEPS_PER_VALUE);
    bytes += depth * INDENT_BYTES;
    budget.chargeString(bytes, depth * INDENT_BYTES);
    const members = getObjectEntries(item);
    if (members !== undefined)
      return new Map(members.map(([name, member]) => [convertString(name), convert(member, depth + 1)]));
    if (item instanceof GoList) return item.toArray().map((member) => convert(member, depth + 1));
    if (item instanceof GoInteger) return item.value;
    if (typeof item === 'string') return convertString(item);
    if (typeof item === 'bigint' || typeof item === 'number') return item;
    return JSON.parse(writeJson(item, budget));
  };
  return Buffer.from(stringify(convert(value, 0), OPTIONS).slice(0, -1)).toString('latin1');
}

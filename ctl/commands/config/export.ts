/** Prints a merged configuration in a machine-readable format. */
import { decodeText, prefixRange } from '../../../client/kv/key.ts';
import { readAll } from '../../../client/kv/pages.ts';
import { type ByteString, byteStringToUtf8, fromByteString, utf8ToText } from '../../../core/util/bytes.ts';
import { DEPTH_MAX, TOO_DEEP_MESSAGE } from '../../../lib/formats/depth.ts';
import { SchemaError } from '../../../lib/formats/schema/schema.ts';
import { applyTypes, type SchemaLayer } from '../../../lib/formats/schema/typing.ts';
import { EnvironmentError, formatAssignment, toEnvironment } from '../../../model/config/environment.ts';
import { formatPropertyName, parseKey } from '../../../model/config/key-path.ts';
import { mergeLayers } from '../../../model/config/layers.ts';
import { splitKey, toPlainObject } from '../../../model/config/tree.ts';
import { writeJson, writeProperties, writeYaml } from '../../../model/config/writers.ts';
import { KEY_SYNTAX, listSchemaLayers } from '../../../model/schemas/schema.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';

export interface MergedConfiguration {
  readonly layers: readonly ByteString[];
  readonly revision: number;
  /** The options that are not overridden by a later layer. The last element of `layers` is the option's own layer. */
  readonly options: readonly {
    readonly key: ByteString;
    readonly value: Uint8Array;
    readonly layers: readonly ByteString[];
  }[];
}

export async function exportConfiguration(
  context: Context,
  merged: MergedConfiguration,
  { typed: isTyped, keepCase }: { typed?: boolean; keepCase?: boolean },
): Promise<void> {
  const { format } = context.globals;
  if (isTyped && format !== 'json' && format !== 'yaml')
    throw new CommandError('--typed requires -w json or -w yaml', Exit.BAD_ARGUMENTS);
  const pairs = merged.options.map(({ key, value }) => {
    const text = utf8ToText(value);
    if (text === undefined)
      throw new CommandError(`cannot export ${formatDisplayKey(key)}: its value is not valid UTF-8`);
    if (splitKey(key).length > DEPTH_MAX)
      throw new CommandError(`cannot export ${formatDisplayKey(key)}: it has ${TOO_DEEP_MESSAGE}`);
    return [byteStringToUtf8(key), text] as const;
  });
  const layers = merged.layers.map((layer) => ({
    values: Object.fromEntries(pairs.filter((_, at) => merged.options[at]!.layers.at(-1) === layer)),
  }));
  const tree = mergeLayers(layers);
  const write = (pieces: Iterable<string>): void => void context.io.stdout.write([...pieces].join(''));
  try {
    if (isTyped) Array.from(applyTypes(tree, await readSchemas(context, merged), KEY_SYNTAX));
    if (format === 'json') write([...writeJson(tree), '\n']);
    else if (format === 'yaml') write(writeYaml(tree));
    else if (format === 'env')
      write(
        Array.from(
          toEnvironment(toPlainObject(tree) as object, layers, keepCase),
          ([name, value]) => `${formatAssignment(name, value)}\n`,
        ),
      );
    else write([...writeProperties(toProperties(pairs))].map(escapeNonAscii));
  } catch (error) {
    throw error instanceof SchemaError || error instanceof EnvironmentError ? new CommandError(error.message) : error;
  }
}

function toProperties(pairs: readonly (readonly [string, string])[]): Map<string, string> {
  const properties = new Map<string, string>();
  for (const [key, value] of pairs) {
    const name = formatPropertyName(parseKey(key, value === '').steps);
    if (properties.has(name))
      throw new CommandError(`two keys map to the property ${JSON.stringify(name)}; rename one of them`);
    properties.set(name, value);
  }
  return properties;
}

/** Java reads a properties file as ISO 8859-1, and a terminal would interpret control characters. */
const escapeNonAscii = (text: string): string =>
  text.replace(/[^\n -~]/g, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);

function readSchemas({ client, call }: Context, { layers, revision }: MergedConfiguration): Promise<SchemaLayer[]> {
  return Promise.all(
    listSchemaLayers(layers).map(async (prefix) => {
      const { kvs } = await readAll(client, prefixRange(fromByteString(prefix)), { ...call, revision });
      const values = kvs.map(
        ({ key, value }) => [byteStringToUtf8(key.slice(prefix.length)), decodeText(value)] as const,
      );
      return { prefix: byteStringToUtf8(prefix), values: Object.fromEntries(values) };
    }),
  );
}

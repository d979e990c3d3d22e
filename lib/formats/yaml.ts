/**
 * Shared parser for handwritten YAML. The `yaml` package's parser is recursive, and Node.js cannot always recover from
 * a stack overflow, so the depth is checked before the recursive phase.
 */
import type { Alias, CST, Document, Node, Pair, ParseOptions, Scalar, SchemaOptions, YAMLMap, YAMLSeq } from 'yaml';
import { DEPTH_MAX, TOO_DEEP } from './depth.ts';
import { FormatError, lineAt } from './format-error.ts';
import { invisibleCharacters } from './invisible.ts';
import { loadYaml } from './yaml-package.ts';

/** Maximum number of maps, lists and scalars that a document's aliases can expand to. */
export const ALIASED_MAX = 500_000;

export interface YamlOptions extends SchemaOptions, Pick<ParseOptions, 'intAsBigInt'> {
  readonly version?: '1.1' | '1.2';
  /** Which value wins if a key appears twice in a map. By default, duplicates are an error. */
  readonly duplicates?: 'last';
  /** Rejects anything that JSON cannot express: custom tags and non-scalar keys. */
  readonly isPlainData?: boolean;
}

export interface YamlDocument {
  /**
   * Maps become objects whose keys keep their source text, so `on` and `010` are not converted to a boolean or a
   * number.
   */
  readonly data: unknown;
  /** The line on which the content starts. */
  readonly line: number;
  /** Returns the line number of a key. `path` lists the keys of the enclosing maps, followed by the key itself. */
  lineOf(path: readonly string[]): number;
}

const offsetOf = (node: Node | null | undefined): number => node?.range?.[0] ?? 0;

/** Yields the documents one at a time. Empty input yields none. Throws {@link FormatError}. */
export function* parseYaml(text: string, options: YamlOptions = {}): Generator<YamlDocument, void> {
  const { duplicates, isPlainData = false, ...schema } = options;
  // The package's own duplicate key check takes quadratic time.
  const composer = new (loadYaml().Composer)({ ...schema, uniqueKeys: false, logLevel: 'error' });
  for (const document of composer.compose(tokensOf(text))) {
    const [error] = document.errors;
    if (error !== undefined) throw new FormatError(error.message, text, error.pos[0]);
    new Checks(text, duplicates !== 'last', isPlainData).measure(document.contents);
    yield {
      data: dataOf(document, text),
      get line() {
        return lineAt(text, offsetOf(document.contents));
      },
      lineOf: (path) => lineAt(text, offsetOf(nameAt(document.contents, path))),
    };
  }
}

function dataOf(document: Document, text: string): unknown {
  try {
    // The package's default limit would reject an anchor that is used more than 100 times.
    return document.toJS({ maxAliasCount: -1 });
  } catch (error) {
    // For example, `<<` with a value that is not a map.
    throw new FormatError((error as Error).message, text, offsetOf(document.contents));
  }
}

/** Finds a key's node. `path` lists the keys of the enclosing maps, followed by the key itself. */
function nameAt(node: Node | null, [name, ...rest]: readonly string[]): Node | undefined {
  const { isMap, isScalar } = loadYaml();
  if (!isMap<Node, Node | null>(node)) return undefined;
  const pair = node.items.find(({ key }) => isScalar(key) && key.value === name);
  return pair === undefined || rest.length === 0 ? pair?.key : nameAt(pair.value, rest);
}

function* tokensOf(text: string): Generator<CST.Token, void> {
  const { Lexer, Parser } = loadYaml();
  const parser = new Parser();
  for (const lexeme of new Lexer().lex(text)) {
    yield* parser.next(lexeme);
    // The stack also holds the document and an unfinished scalar.
    if (parser.stack.length > DEPTH_MAX + 2) throw tooDeep(text, parser.offset - lexeme.length);
  }
  yield* parser.end();
}

const tooDeep = (text: string, offset: number) => new FormatError(TOO_DEEP, text, offset);

interface Extent {
  /** An alias has the depth of the node it refers to. */
  readonly depth: number;
  /** Number of maps, lists and values. */
  readonly size: number;
}

type Anchored = NonNullable<ReturnType<Alias['resolve']>>;

const SCALAR: Extent = { depth: 0, size: 1 };

/** Performs the checks that the package omits or runs in quadratic time, and preserves the source text of keys. */
class Checks {
  readonly #yaml = loadYaml();
  readonly #text: string;
  readonly #uniqueNames: boolean;
  readonly #isPlainData: boolean;
  /** An anchor is added only after its content has been fully visited. */
  readonly #anchors = new Map<string, { readonly node: Anchored; readonly extent: Extent }>();
  #aliased = 0;

  constructor(text: string, uniqueNames: boolean, isPlainData: boolean) {
    this.#isPlainData = isPlainData;
    this.#text = text;
    this.#uniqueNames = uniqueNames;
  }

  measure(node: Node | null): Extent {
    if (node === null) return SCALAR;
    if (this.#yaml.isAlias(node)) return this.#alias(node);
    if (this.#isPlainData) this.#checkPlain(node);
    const anchored = node as Anchored;
    const { anchor } = anchored;
    if (anchor !== undefined) this.#anchors.delete(anchor);
    const extent = this.#yaml.isCollection(node) ? this.#collection(node) : SCALAR;
    if (extent.depth > DEPTH_MAX) throw tooDeep(this.#text, offsetOf(node));
    if (anchor !== undefined) this.#anchors.set(anchor, { node: anchored, extent });
    return extent;
  }

  #checkPlain(node: Node): void {
    if (node.tag !== undefined && !/^(?:!|tag:yaml\.org,2002:(?:str|int|float|bool|null|map|seq))$/.test(node.tag)) {
      throw this.#fault(`the tag ${node.tag} is not supported; put the value in quotes`, node);
    }
    if (this.#yaml.isScalar(node) && /\p{Surrogate}/u.test(node.source ?? '')) {
      throw this.#fault('a string contains an unpaired surrogate', node);
    }
  }

  #alias(alias: Alias): Extent {
    const found = this.#anchors.get(alias.source);
    if (found === undefined)
      throw this.#fault(
        `*${alias.source} must come after the complete definition of the anchor &${alias.source}`,
        alias,
      );
    this.#aliased += found.extent.size;
    if (this.#aliased > ALIASED_MAX) throw this.#fault(`aliases expand to more than ${ALIASED_MAX} values`, alias);
    // Otherwise the package would search the whole document for each alias.
    alias.resolve = () => found.node;
    return found.extent;
  }

  #collection({ items }: YAMLMap | YAMLSeq): Extent {
    let depth = 0;
    let size = 1;
    const names = new Set<string>();
    const add = (inner: Extent) => {
      depth = Math.max(depth, inner.depth);
      size += inner.size;
    };
    for (const item of items as (Node | Pair<Node, Node | null> | null)[]) {
      if (!this.#yaml.isPair(item)) {
        add(this.measure(item));
        continue;
      }
      add(this.measure(item.key));
      add(this.measure(item.value));
      if (this.#yaml.isScalar(item.key)) this.#name(item.key, names);
      else if (this.#isPlainData) throw this.#fault('a key must be a scalar; put it in quotes', item.key);
    }
    return { depth: depth + 1, size };
  }

  /** `names` holds the preceding keys in the same map. */
  #name(key: Scalar, names: Set<string>): void {
    // The value is a symbol for `<<`, which merges another map and may be repeated.
    if (typeof key.value === 'symbol') return;
    const name = key.source ?? '';
    key.value = name;
    // The author probably meant to indent the key or to add a space after it.
    const hidden = key.type === 'PLAIN' ? invisibleCharacters(name) : [];
    if (hidden.some(({ offset }) => offset === 0 || offset === name.length - 1))
      throw this.#fault('a key starts or ends with an invisible character', key);
    if (this.#uniqueNames && names.has(name)) throw this.#fault(`duplicate key ${JSON.stringify(name)}`, key);
    names.add(name);
  }

  #fault(reason: string, node: Node): FormatError {
    return new FormatError(reason, this.#text, offsetOf(node));
  }
}

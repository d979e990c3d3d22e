/**
 * Shared parser for handwritten YAML. The `yaml` package's parser is recursive, and Node.js cannot always recover from
 * a stack overflow, so the depth is checked before the recursive phase.
 */
import type { Alias, CST, Document, Node, Pair, ParseOptions, Scalar, SchemaOptions, YAMLMap, YAMLSeq } from 'yaml';
import { DEPTH_MAX, TOO_DEEP_MESSAGE } from './depth.ts';
import { FormatError, findLineNumber } from './format-error.ts';
import { findInvisibleCharacters } from './invisible.ts';
import { loadYaml } from './yaml-package.ts';

/** Maximum number of maps, lists and scalars that a document's aliases can expand to. */
export const ALIAS_EXPANSION_MAX = 500_000;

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
  findKeyLine(path: readonly string[]): number;
}

const getNodeOffset = (node: Node | null | undefined): number => node?.range?.[0] ?? 0;

/** Yields the documents one at a time. Empty input yields none. Throws {@link FormatError}. */
export function* parseYaml(text: string, options: YamlOptions = {}): Generator<YamlDocument, void> {
  const { duplicates, isPlainData = false, ...schema } = options;
  // The package's own duplicate key check takes quadratic time.
  const composer = new (loadYaml().Composer)({ ...schema, uniqueKeys: false, logLevel: 'error' });
  for (const document of composer.compose(tokenize(text))) {
    const [error] = document.errors;
    if (error !== undefined) throw new FormatError(error.message, text, error.pos[0]);
    new DocumentValidator(text, duplicates !== 'last', isPlainData).measure(document.contents);
    yield {
      data: toData(document, text),
      get line() {
        return findLineNumber(text, getNodeOffset(document.contents));
      },
      findKeyLine: (path) => findLineNumber(text, getNodeOffset(findKeyNode(document.contents, path))),
    };
  }
}

function toData(document: Document, text: string): unknown {
  try {
    // The package's default limit would reject an anchor that is used more than 100 times.
    return document.toJS({ maxAliasCount: -1 });
  } catch (error) {
    // For example, `<<` with a value that is not a map.
    throw new FormatError((error as Error).message, text, getNodeOffset(document.contents));
  }
}

/** Finds a key's node. `path` lists the keys of the enclosing maps, followed by the key itself. */
function findKeyNode(node: Node | null, [name, ...rest]: readonly string[]): Node | undefined {
  const { isMap, isScalar } = loadYaml();
  if (!isMap<Node, Node | null>(node)) return undefined;
  const pair = node.items.find(({ key }) => isScalar(key) && key.value === name);
  return pair === undefined || rest.length === 0 ? pair?.key : findKeyNode(pair.value, rest);
}

function* tokenize(text: string): Generator<CST.Token, void> {
  const { Lexer, Parser } = loadYaml();
  const parser = new Parser();
  for (const lexeme of new Lexer().lex(text)) {
    yield* parser.next(lexeme);
    // The stack also holds the document and an unfinished scalar.
    if (parser.stack.length > DEPTH_MAX + 2) throw tooDeepError(text, parser.offset - lexeme.length);
  }
  yield* parser.end();
}

const tooDeepError = (text: string, offset: number) => new FormatError(TOO_DEEP_MESSAGE, text, offset);

interface Extent {
  /** An alias has the depth of the node it refers to. */
  readonly depth: number;
  /** Number of maps, lists and values. */
  readonly size: number;
}

type AnchoredNode = NonNullable<ReturnType<Alias['resolve']>>;

const SCALAR_EXTENT: Extent = { depth: 0, size: 1 };

/** Performs the checks that the package omits or runs in quadratic time, and preserves the source text of keys. */
class DocumentValidator {
  readonly #yaml = loadYaml();
  readonly #text: string;
  readonly #requireUniqueKeys: boolean;
  readonly #isPlainData: boolean;
  /** An anchor is added only after its content has been fully visited. */
  readonly #anchors = new Map<string, { readonly node: AnchoredNode; readonly extent: Extent }>();
  #expandedCount = 0;

  constructor(text: string, requireUniqueKeys: boolean, isPlainData: boolean) {
    this.#isPlainData = isPlainData;
    this.#text = text;
    this.#requireUniqueKeys = requireUniqueKeys;
  }

  measure(node: Node | null): Extent {
    if (node === null) return SCALAR_EXTENT;
    if (this.#yaml.isAlias(node)) return this.#measureAlias(node);
    if (this.#isPlainData) this.#checkPlainData(node);
    const anchored = node as AnchoredNode;
    const { anchor } = anchored;
    if (anchor !== undefined) this.#anchors.delete(anchor);
    const extent = this.#yaml.isCollection(node) ? this.#measureCollection(node) : SCALAR_EXTENT;
    if (extent.depth > DEPTH_MAX) throw tooDeepError(this.#text, getNodeOffset(node));
    if (anchor !== undefined) this.#anchors.set(anchor, { node: anchored, extent });
    return extent;
  }

  #checkPlainData(node: Node): void {
    if (node.tag !== undefined && !/^(?:!|tag:yaml\.org,2002:(?:str|int|float|bool|null|map|seq))$/.test(node.tag)) {
      throw this.#createError(`the tag ${node.tag} is not supported; put the value in quotes`, node);
    }
    if (this.#yaml.isScalar(node) && /\p{Surrogate}/u.test(node.source ?? '')) {
      throw this.#createError('a string contains an unpaired surrogate', node);
    }
  }

  #measureAlias(alias: Alias): Extent {
    const found = this.#anchors.get(alias.source);
    if (found === undefined)
      throw this.#createError(
        `*${alias.source} must come after the complete definition of the anchor &${alias.source}`,
        alias,
      );
    this.#expandedCount += found.extent.size;
    if (this.#expandedCount > ALIAS_EXPANSION_MAX)
      throw this.#createError(`aliases expand to more than ${ALIAS_EXPANSION_MAX} values`, alias);
    // Otherwise the package would search the whole document for each alias.
    alias.resolve = () => found.node;
    return found.extent;
  }

  #measureCollection({ items }: YAMLMap | YAMLSeq): Extent {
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
      if (this.#yaml.isScalar(item.key)) this.#checkKey(item.key, names);
      else if (this.#isPlainData) throw this.#createError('a key must be a scalar; put it in quotes', item.key);
    }
    return { depth: depth + 1, size };
  }

  /** `names` holds the preceding keys in the same map. */
  #checkKey(key: Scalar, names: Set<string>): void {
    // The value is a symbol for `<<`, which merges another map and may be repeated.
    if (typeof key.value === 'symbol') return;
    const name = key.source ?? '';
    key.value = name;
    // The author probably meant to indent the key or to add a space after it.
    const hidden = key.type === 'PLAIN' ? findInvisibleCharacters(name) : [];
    if (hidden.some(({ offset }) => offset === 0 || offset === name.length - 1))
      throw this.#createError('a key starts or ends with an invisible character', key);
    if (this.#requireUniqueKeys && names.has(name))
      throw this.#createError(`duplicate key ${JSON.stringify(name)}`, key);
    names.add(name);
  }

  #createError(reason: string, node: Node): FormatError {
    return new FormatError(reason, this.#text, getNodeOffset(node));
  }
}

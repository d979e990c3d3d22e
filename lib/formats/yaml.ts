/**
 * Reads the YAML that people write, for all programs. The package's parser is recursive, and Node cannot always recover
 * from the end of the stack. The depth is therefore checked before the recursive part.
 */
import type { Alias, CST, Document, Node, Pair, ParseOptions, Scalar, SchemaOptions, YAMLMap, YAMLSeq } from 'yaml';
import { DEPTH_MAX, TOO_DEEP } from './depth.ts';
import { FormatError, lineAt } from './format-error.ts';
import { invisibleCharacters } from './invisible.ts';
import { loadYaml } from './yaml-package.ts';

/** Limit on the maps, lists and values that the aliases of a document stand for. */
export const ALIASED_MAX = 500_000;

export interface YamlOptions extends SchemaOptions, Pick<ParseOptions, 'intAsBigInt'> {
  readonly version?: '1.1' | '1.2';
  /** Which value a map has if a name appears twice; by default, that is an error. */
  readonly duplicates?: 'last';
  /** Rejects what JSON cannot express: custom tags, and keys that are not scalars. */
  readonly isPlainData?: boolean;
}

export interface YamlDocument {
  /** Maps are objects, whose names keep the text of the file: `on` and `010` are no boolean and no number. */
  readonly data: unknown;
  /** Where the content starts. */
  readonly line: number;
  /** The line of a name in the file. `path` has the names of the maps around it, and the name itself. */
  lineOf(path: readonly string[]): number;
}

const offsetOf = (node: Node | null | undefined): number => node?.range?.[0] ?? 0;

/** Reads the documents one by one; a text without content has none. Throws {@link FormatError}. */
export function* parseYaml(text: string, options: YamlOptions = {}): Generator<YamlDocument, void> {
  const { duplicates, isPlainData = false, ...schema } = options;
  // The package's own check for duplicates takes quadratic time.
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
    // The limit of the package would refuse an anchor that is used more than a hundred times.
    return document.toJS({ maxAliasCount: -1 });
  } catch (error) {
    // Such as `<<` with a value that is no map.
    throw new FormatError((error as Error).message, text, offsetOf(document.contents));
  }
}

/** The node of a name; `path` has the names of the maps around it, and the name itself. */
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
    // The document and an unfinished scalar are on the stack, too.
    if (parser.stack.length > DEPTH_MAX + 2) throw tooDeep(text, parser.offset - lexeme.length);
  }
  yield* parser.end();
}

const tooDeep = (text: string, offset: number) => new FormatError(TOO_DEEP, text, offset);

interface Extent {
  /** An alias is as deep as what it stands for. */
  readonly depth: number;
  /** Number of maps, lists and values. */
  readonly size: number;
}

type Anchored = NonNullable<ReturnType<Alias['resolve']>>;

const SCALAR: Extent = { depth: 0, size: 1 };

/** Checks what the package does not, or only in quadratic time, and lets names keep their text. */
class Checks {
  readonly #yaml = loadYaml();
  readonly #text: string;
  readonly #uniqueNames: boolean;
  readonly #isPlainData: boolean;
  /** An anchor is missing until the end of its own content. */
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
    // The package searches the whole document for each alias.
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

  /** `names`: those before it in the same map. */
  #name(key: Scalar, names: Set<string>): void {
    // The value is a symbol for `<<`, which merges another map and may be repeated.
    if (typeof key.value === 'symbol') return;
    const name = key.source ?? '';
    key.value = name;
    // Somebody wanted to indent the name, or to write a space after it.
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

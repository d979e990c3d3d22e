/**
 * Renders templates against one snapshot of the keys, decrypting any encrypted values that they read.
 *
 * A template can transform a secret arbitrarily, so searching the output or an error for it is unreliable. A template
 * that reads a secret is therefore rendered a second time, against the ciphertext. Users see only what that second run
 * also produces.
 */
import type { SecretKeys } from '../../client/secrets/secret-keys.ts';
import { messageOf } from '../../lib/host/log.ts';
import { isSealed } from '../../model/config/sealed-text.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import { Reader, type Reads } from '../keys/reader.ts';
import { readableScopes, type TemplateResource } from '../resources/template-resource.ts';
import type { ServiceCatalog } from '../services/service-catalog.ts';
import { ServiceReader } from '../services/service-reader.ts';
import type { FileContent } from '../targets/target-file.ts';
import { TemplateError } from '../templates/handlebars.ts';
import type { NameCache } from '../templates/name-lookups.ts';
import type { RenderMoment } from '../templates/render-inputs.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import { outsideKeys } from './outside-keys.ts';

const NOT_SHOWN = Buffer.from('(hidden: the template cannot be rendered without decrypting its secrets)\n');
const SECRET_OUTSIDE =
  'the template reads a path that is not listed in "keys"; the path is hidden because it may contain a secret';

export class OpeningRender {
  readonly services: ServiceReader;
  readonly #catalog: ServiceCatalog | undefined;
  readonly #resource: TemplateResource;
  readonly #tree: KeyTree;
  readonly #keys: SecretKeys | undefined;
  readonly #item: string | undefined;
  readonly #reader: Reader;
  /** Reader for the second run. Undefined until a secret has been decrypted. */
  #sealedReader: Reader | undefined;
  #sealedKey: string | undefined;
  /** Why the current run could not decrypt a value. */
  #refusal: Error | undefined;

  /** With `for_each`, `item` is this file's key as the template sees it. */
  constructor(
    resource: TemplateResource,
    tree: KeyTree,
    catalog: ServiceCatalog | undefined,
    keys: SecretKeys | undefined,
    item: string | undefined,
  ) {
    this.#resource = resource;
    this.#tree = tree;
    this.#keys = keys;
    this.#item = item;
    this.#reader = new Reader(tree, resource.prefix, readableScopes(resource), (key, value) =>
      this.#open(key, value),
    ).withHeld(resource.holds);
    this.#catalog = catalog;
    this.services = new ServiceReader(catalog, this.#reader, resource.holds);
  }

  /** Everything read so far, including by failed runs. */
  get reads(): Reads {
    return this.#reader.reads;
  }

  /** Whether a path in {@link reads} may be derived from a secret. */
  get hasSecretReads(): boolean {
    const sealed = this.#sealedReader?.reads;
    if (sealed === undefined) return false;
    return (['keys', 'names', 'globs'] as const).some((kind) =>
      [...this.reads[kind].keys()].some((path) => !sealed[kind].has(path)),
    );
  }

  /** The first key read that has an encrypted value. */
  get sealedKey(): string | undefined {
    return this.#sealedKey;
  }

  /** Warning about reads that returned nothing because the resource does not request those keys. */
  get outside(): string | undefined {
    const outside = outsideKeys(this.#resource, this.#reader);
    if (outside === undefined || this.#sealedReader === undefined) return outside;
    return outside === outsideKeys(this.#resource, this.#sealedReader) ? outside : SECRET_OUTSIDE;
  }

  /** Throws if the template fails or reads a value that cannot be decrypted. */
  run(template: CompiledTemplate, names: NameCache, now: Date): FileContent {
    this.#refusal = undefined;
    const content = this.#attempt(template, this.#reader, { names, now, services: this.services });
    const reader = this.#sealedReader;
    const services = reader && new ServiceReader(this.#catalog, reader, this.#resource.holds, false);
    const sealed = reader && this.#attempt(template, reader, { names: names.known, now, services });
    if (content instanceof Error) throw this.#shownError(content, sealed);
    return {
      content,
      sealed: sealed instanceof Error ? NOT_SHOWN : sealed,
      readsSealed: this.#sealedKey !== undefined,
      outside: this.outside,
    };
  }

  #attempt(template: CompiledTemplate, reader: Reader, moment: RenderMoment): Buffer | Error {
    const key = this.#item;
    try {
      const item = key === undefined ? undefined : { key, value: reader.value(key) ?? '' };
      return template.render(reader, { ...moment, item });
    } catch (error) {
      return error instanceof Error ? error : new Error(String(error));
    }
  }

  #shownError(error: Error, sealed: Buffer | Error | undefined): Error {
    if (this.#refusal !== undefined) return this.#refusal;
    if (sealed === undefined) return error;
    if (sealed instanceof Error && sealed.message === error.message) return sealed;
    const place = (error instanceof TemplateError ? error.place : undefined) ?? this.#resource.src;
    return new Error(`${place}: error details are hidden because they may contain a secret`);
  }

  #open(key: string, value: string): string {
    if (!isSealed(value)) return value;
    this.#sealedKey ??= key;
    try {
      const onOpened = () => {
        this.#sealedReader ??= new Reader(this.#tree, this.#resource.prefix, readableScopes(this.#resource)).withHeld(
          this.#resource.holds,
        );
      };
      return this.#keys?.open(value, onOpened) ?? value;
    } catch (error) {
      this.#refusal = new Error(`${key}: ${messageOf(error)}`);
      throw this.#refusal;
    }
  }
}

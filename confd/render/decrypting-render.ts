/**
 * Renders templates against one snapshot of the keys, decrypting any encrypted values that they read.
 *
 * A template can transform a secret arbitrarily, so searching the output or an error for it is unreliable. A template
 * that reads a secret is therefore rendered a second time, against the ciphertext. Users see only what that second run
 * also produces.
 */
import type { SecretKeys } from '../../client/secrets/secret-keys.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { containsCiphertext } from '../../model/config/encrypted-value.ts';
import type { InferredScopes } from '../keys/inferred-scopes.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import { ReadError, type RenderReads, TrackingReader } from '../keys/reader.ts';
import { listReadableScopes, type TemplateResource } from '../resources/template-resource.ts';
import type { ServiceCatalog } from '../services/service-catalog.ts';
import { ServiceReader } from '../services/service-reader.ts';
import type { FileContent } from '../targets/target-file.ts';
import { TemplateError } from '../templates/handlebars.ts';
import type { NameCache } from '../templates/name-lookups.ts';
import type { RenderInputs } from '../templates/render-inputs.ts';
import { type CompiledTemplate, isLiteralRejection, isValueRejection } from '../templates/template-engine.ts';
import { describeOutOfScopeReads } from './outside-keys.ts';

const REDACTED_OUTPUT = Buffer.from('(hidden: the template cannot be rendered without decrypting its secrets)\n');
const SECRET_PATH_WARNING =
  'the template reads a path that is not listed in "keys"; the path is hidden because it may contain a secret';
const UNDECRYPTED_REASON =
  'the value is encrypted; provide its key with --secret-key-file, or use --allow-encrypted if the service decrypts it';

export class DecryptingRender {
  readonly services: ServiceReader;
  /** Whether the last run ended in `fail` or `required`. A redacted error does not show that. */
  isRejected = false;
  readonly #catalog: ServiceCatalog | undefined;
  readonly #resource: TemplateResource;
  readonly #tree: KeyTree;
  readonly #keys: SecretKeys | undefined;
  readonly #allowsEncrypted: boolean;
  readonly #item: string | undefined;
  readonly #reader: TrackingReader;
  /** Reader for the second run. Undefined until a secret has been decrypted. */
  #ciphertextReader: TrackingReader | undefined;
  #readsEncrypted = false;
  /** Why the current run could not decrypt a value. */
  #decryptError: Error | undefined;

  /** With `for_each`, `item` is this file's key as the template sees it. */
  constructor(
    resource: TemplateResource,
    tree: KeyTree,
    catalog: ServiceCatalog | undefined,
    { keys, allowsEncrypted }: { keys: SecretKeys | undefined; allowsEncrypted: boolean },
    item: string | undefined,
    inferred: InferredScopes | undefined,
  ) {
    this.#resource = resource;
    this.#tree = tree;
    this.#keys = keys;
    this.#allowsEncrypted = allowsEncrypted;
    this.#item = item;
    this.#reader = new TrackingReader(tree, resource.prefix, listReadableScopes(resource), (key, value) =>
      this.#decrypt(key, value),
    )
      .withHeld(resource.holds)
      .withInferred(inferred);
    this.#catalog = catalog;
    this.services = new ServiceReader(catalog, this.#reader, resource.holds);
  }

  /** Everything read so far, including by failed runs. */
  get reads(): RenderReads {
    return this.#reader.reads;
  }

  /** Whether a path in {@link reads} may be derived from a secret. */
  get hasSecretReads(): boolean {
    const sealed = this.#ciphertextReader?.reads;
    if (sealed === undefined) return false;
    return (['keys', 'names', 'globs'] as const).some((kind) =>
      [...this.reads[kind].keys()].some((path) => !sealed[kind].has(path)),
    );
  }

  /** Warning about reads that returned nothing because the resource does not request those keys. */
  get outside(): string | undefined {
    const outside = describeOutOfScopeReads(this.#resource, this.#reader);
    if (outside === undefined || this.#ciphertextReader === undefined) return outside;
    return outside === describeOutOfScopeReads(this.#resource, this.#ciphertextReader) ? outside : SECRET_PATH_WARNING;
  }

  /** Throws if the template fails or reads a value that cannot be decrypted. */
  run(template: CompiledTemplate, names: NameCache, now: Date): FileContent {
    this.#decryptError = undefined;
    this.services.queries = new Map();
    const content = this.#tryRender(template, this.#reader, {
      names,
      now,
      services: this.services,
      routes: this.services,
    });
    this.isRejected = content instanceof Error && isValueRejection(content);
    const reader = this.#ciphertextReader;
    const services = reader && new ServiceReader(this.#catalog, reader, this.#resource.holds, false);
    const sealed =
      reader && this.#tryRender(template, reader, { names: names.cached, now, services, routes: services });
    if (content instanceof Error) throw this.#redactError(content, sealed);
    return {
      content,
      sealed: sealed instanceof Error ? REDACTED_OUTPUT : sealed,
      readsSealed: this.#readsEncrypted,
      outside: this.outside,
    };
  }

  #tryRender(template: CompiledTemplate, reader: TrackingReader, moment: RenderInputs): Buffer | Error {
    const key = this.#item;
    try {
      const item = key === undefined ? undefined : { key, value: reader.value(key) ?? '' };
      return template.render(reader, { ...moment, item });
    } catch (error) {
      return error instanceof Error ? error : new Error(String(error));
    }
  }

  #redactError(error: Error, sealed: Buffer | Error | undefined): Error {
    if (this.#decryptError !== undefined) return this.#decryptError;
    if (sealed === undefined || isLiteralRejection(error)) return error;
    if (sealed instanceof Error && sealed.message === error.message) return sealed;
    const location = (error instanceof TemplateError ? error.place : undefined) ?? this.#resource.src;
    return new Error(`${location}: error details are hidden because they may contain a secret`);
  }

  #decrypt(key: string, value: string): string {
    if (!containsCiphertext(value)) return value;
    this.#readsEncrypted = true;
    try {
      const onDecrypted = () => {
        this.#ciphertextReader ??= new TrackingReader(
          this.#tree,
          this.#resource.prefix,
          listReadableScopes(this.#resource),
        ).withHeld(this.#resource.holds);
      };
      const text = this.#keys?.decrypt(value, onDecrypted) ?? value;
      if (this.#allowsEncrypted || !containsCiphertext(text)) return text;
      throw new Error(UNDECRYPTED_REASON);
    } catch (error) {
      this.#decryptError = new ReadError(`${key}: ${toErrorMessage(error)}`);
      throw this.#decryptError;
    }
  }
}

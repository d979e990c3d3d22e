/** The options of a renderer. */

import type { Logger } from '../../lib/log/log.ts';
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import type { RendererHooks } from '../events.ts';
import type { PrefixMode } from '../keys/scope.ts';
import type { SecretKeyFile } from '../keys/secret-key-file.ts';
import type { SupervisedChildren } from '../reload/supervised-children.ts';
import type { ProxyFlag } from '../resources/conf-directory.ts';
import type { TemplateFlag } from '../resources/template-flag.ts';
import type { ServiceOrigin } from '../services/service-catalog.ts';
import type { AcceptedVersions } from './accepted-templates.ts';
import type { RolloutStore } from './pacing.ts';
import type { ReloadTiming } from './reload-group.ts';

export interface RendererOptions {
  /** Directory that contains `conf.d/` and `templates/`, if any. */
  confDir: string | undefined;
  /** Templates without a resource file. */
  templates?: readonly TemplateFlag[];
  /** The resource of `--proxy`, which takes the place of `conf.d/`. */
  proxy?: ProxyFlag | undefined;
  /** Keeps the last good versions of a proxy's include files and, with `CONFDIR/.state` as the default, of templates. */
  stateDir?: string;
  log: Logger;
  prefix?: string;
  prefixMode?: PrefixMode;
  /** Set if keys come from the environment. */
  environment?: NodeJS.ProcessEnv;
  noop?: boolean;
  syncOnly?: boolean;
  keepStageFile?: boolean;
  /** Applies a template edit even if it replaces a service with one that has no instances. */
  allowEmptyServices?: boolean;
  /** Gives templates the ciphertext of values for which there is no key file. */
  allowEncrypted?: boolean;
  /** Decrypts encrypted values. */
  keyFile?: SecretKeyFile | undefined;
  /** The store that backs `service` and `services`. Defaults to the key origin if that is a client. */
  services?: ServiceOrigin | undefined;
  /** Coordinates rollouts for resources with `max_parallel`. If unset, they reload immediately. */
  rolloutStore?: RolloutStore | undefined;
  timing?: Partial<ReloadTiming>;
  hooks?: RendererHooks;
  /** Called once `run` has attempted to render every resource. */
  onReady?: () => void;
  /**
   * Child processes that outlive this renderer; the caller must stop them. By default, children stop with the renderer.
   */
  children?: SupervisedChildren;
  /** Template versions accepted by an earlier renderer in this process. */
  accepted?: AcceptedVersions;
  /** Fires when the process is asked to stop. An in-flight reload then logs that shutdown is waiting for it. */
  stopping?: AbortSignal;
  /** Receives the state of all templates whenever it may have changed. */
  publisher?: StatusPublisher;
  /** Prints the noop diff. If unset, the diff is discarded. */
  print?: (text: string) => void;
  /** If set, receives each target's content, and nothing is compared, written or run. */
  onOutput?: (dest: string, content: Buffer) => void;
}

/** Receives the status of the renderer's templates. Implemented in publisher.ts. */
export interface StatusPublisher {
  /** Whether the publisher needs the rendered output. */
  readonly withOutput: boolean;
  /** Whether the reports must quote no command, no output and no value. */
  readonly isBrief?: boolean;
  /** `read` returns the current state when it is called. */
  update(read: () => readonly PublishedTemplate[]): void;
}

import type { TemplatePair } from '../keys/reader.ts';
import type { NameLookups } from './go/render-context.ts';
import type { TemplateData } from './go/template-data.ts';
import type { RouteSource } from './sources/routes.ts';
import type { ServiceSource } from './sources/services.ts';

/** Render inputs other than the keys. */
export interface RenderInputs {
  readonly names: NameLookups;
  readonly services?: ServiceSource | undefined;
  readonly routes?: RouteSource | undefined;
  readonly now: Date;
  /** With `for_each`, this file's key-value pair, which is the template's initial context. */
  readonly item?: TemplatePair | undefined;
  /** For a resource with `proxy`, the initial context of a Go template. */
  readonly proxy?: TemplateData | undefined;
}

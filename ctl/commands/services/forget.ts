/** The `service forget` command: releases held instances. */
import { forgetInstances } from '../../../client/registration/forget.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { checkNames, isJson, quote } from './format.ts';

export async function forgetService(context: Context, name: string, id: string | undefined): Promise<void> {
  const json = isJson(context);
  checkNames(name, id);
  const { forgotten, registered } = await forgetInstances(context.client, name, id, context.call);
  if (id !== undefined && forgotten.length === 0) {
    throw new CommandError(
      registered.length > 0
        ? `${quote(id)} is still registered; drain it or stop its agent instead`
        : `${quote(name)} has no expired instance ${quote(id)}; after a restore or rebuild, omit the ID`,
    );
  }
  if (json) context.print(JSON.stringify({ service: name, forgotten, registered }));
  else if (forgotten.length === 0) context.print(`The store has no record of expired instances of ${quote(name)}.`);
  else for (const each of forgotten) context.print(`Forgot ${quote(each)}.`);
}

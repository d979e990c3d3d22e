/** Functions that read the declared routes. */
import { type FunctionGroup, inEach } from './function.ts';

export const ROUTES: FunctionGroup = {
  title: 'Routes',
  introduction: `These functions need no \`keys\` entry, and require read permission on \`/services/\` and
    \`/catalog/\`. Below the top level of a Handlebars template, \`{{#routes}}\` reads a field; call the function as
    \`(routes)\` there.`,
  functions: {
    routes: {
      parameters: '',
      returns: 'list of sites',
      description: `Returns the [routes](../routes.md), grouped by host and in matching order. Send a request to the
        first site whose pattern matches its host, and then to the first matching route of that site, or else answer
        404. See [Route fields](#route-fields).`,
      example: inEach(
        '{{range routes}}{{.Host}}{{range .Routes}}{{.Path}}:{{range .Servers}} {{.Endpoint}}{{end}}{{end}}{{end}}',
        '{{#routes}}{{host}}{{#routes}}{{path}}:{{#servers}} {{endpoint}}{{/servers}}{{/routes}}{{/routes}}',
        'shop.example.com/: 10.0.0.1:8080 10.0.0.2:8080',
      ),
    },
    certificates: {
      parameters: '',
      returns: 'object',
      description: `Describes the validated copies of the certificates in \`--certificate-dir\` and the store, or returns an empty
        value if there are none. \`.Directory\` contains one PEM file, with the key, for each. \`.Digest\` changes when
        any of them does; print it, so that a renewal reloads the proxy. Handlebars has \`directory\` and \`digest\`.`,
      example: inEach(
        '{{with certificates}}crt {{.Directory}}{{else}}no HTTPS{{end}}',
        '{{#certificates}}crt {{directory}}{{else}}no HTTPS{{/certificates}}',
        'no HTTPS',
      ),
    },
  },
};

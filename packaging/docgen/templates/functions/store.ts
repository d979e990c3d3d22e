/** Functions that read keys and services. */
import { type FunctionGroup, inBoth, inCtmpl, inEach, inGo } from './function.ts';

export const KEYS: FunctionGroup = {
  title: 'Keys',
  introduction: `Paths start with \`/\` and are relative to the resource's \`prefix\`. A template sees only the paths
    in the resource's \`keys\`.`,
  functions: {
    getv: {
      parameters: 'KEY [DEFAULT]',
      returns: 'string',
      description: `Returns the key's value, or \`DEFAULT\` if the key is missing. Without a default, a missing key
        fails the render and leaves the destination unchanged.`,
      example: inBoth('{{getv "/db/host"}} {{getv "/db/user" "admin"}}', 'db.internal admin'),
    },
    get: {
      parameters: 'KEY',
      returns: 'pair',
      description: `Returns the key-value pair: \`.Key\` and \`.Value\` in Go, or \`key\` and \`value\` in Handlebars.
        A missing key fails the render.`,
      example: inEach(
        '{{with get "/db/port"}}{{.Key}}={{.Value}}{{end}}',
        '{{#get "/db/port"}}{{key}}={{value}}{{/get}}',
        '/db/port=5432',
      ),
    },
    gets: {
      parameters: 'GLOB',
      returns: 'list of pairs',
      description: 'Returns the key-value pairs whose keys match, sorted by key. `*` and `?` do not match `/`.',
      example: inEach(
        '{{range gets "/db/*"}}{{base .Key}}={{.Value}};{{end}}',
        '{{#gets "/db/*"}}{{base key}}={{value}};{{/gets}}',
        'host=db.internal;port=5432;',
      ),
    },
    getvs: {
      parameters: 'GLOB',
      returns: 'list of strings',
      description: 'Returns the values of the matching keys, sorted by value.',
      example: inBoth('{{join (getvs "/sites/*/root") " "}}', '/srv/docs /srv/shop'),
    },
    ls: {
      parameters: 'PATH',
      returns: 'list of strings',
      description: 'Returns the sorted names of the keys and directories directly under a path.',
      example: inBoth('{{join (ls "/app") ","}}', 'debug,limits,regions'),
      ctmpl: {
        parameters: 'PATH',
        description: `Returns the pairs directly under the path, like \`tree\` without recursion. Other Go templates
          get this variant for a path without a leading slash, if they call a consul-template function.`,
        example: inCtmpl('{{range ls "db"}}{{.Key}}={{.Value}};{{end}}', 'host=db.internal;port=5432;'),
      },
    },
    lsdir: {
      parameters: 'PATH',
      returns: 'list of strings',
      description: 'Returns the sorted names of only the directories directly under a path.',
      example: inBoth('{{join (lsdir "/sites") ","}}', 'docs,shop'),
    },
    exists: {
      parameters: 'KEY',
      returns: 'boolean',
      description: 'Tests whether the key has a value. A directory alone does not count.',
      example: inEach(
        '{{if exists "/tls/cert"}}https{{else}}http{{end}}',
        '{{#exists "/tls/cert"}}https{{else}}http{{/exists}}',
        'http',
      ),
    },
  },
};

export const CONSUL_KEYS: FunctionGroup = {
  title: 'Keys, as in consul-template',
  introduction: `The leading slash of a path is optional. A pair has the fields \`.Key\` (relative to the path),
    \`.Path\` and \`.Value\`. Where consul-template would wait for a key, the render fails and leaves the destination
    unchanged. A suffix that names the datacenter, such as \`@dc1\`, is ignored; any other \`@\` is part of the path.`,
  functions: {
    key: {
      parameters: 'KEY',
      returns: 'string',
      description: 'Returns the stored value. A missing key fails the render.',
      example: inGo('{{key "db/host"}}', 'db.internal'),
    },
    keyOrDefault: {
      parameters: 'KEY DEFAULT',
      returns: 'string',
      description: 'Returns the value, or `DEFAULT` if the key is missing or empty.',
      example: inGo('{{keyOrDefault "db/user" "admin"}}', 'admin'),
    },
    keyExists: {
      parameters: 'KEY',
      returns: 'boolean',
      description: 'Tests whether the key has a value, even an empty one.',
      example: inGo('{{keyExists "db/host"}}', 'true'),
    },
    tree: {
      parameters: 'PATH',
      returns: 'list of pairs',
      description: 'Returns all pairs under a path, at any depth, sorted by key.',
      example: inGo('{{range tree "sites"}}{{.Key}};{{end}}', 'docs/root;shop/root;'),
    },
    safeLs: {
      parameters: 'PATH',
      returns: 'list of pairs',
      description: 'Returns the pairs directly under a path, and fails the render if there are none.',
      example: inGo('{{range safeLs "db"}}{{.Path}};{{end}}', 'db/host;db/port;'),
    },
    safeTree: {
      parameters: 'PATH',
      returns: 'list of pairs',
      description: 'Like `tree`, but fails the render if there are no keys.',
      example: inGo('{{range safeTree "sites"}}{{.Value}};{{end}}', '/srv/docs;/srv/shop;'),
    },
    explode: {
      parameters: 'PAIRS',
      returns: 'map',
      description: 'Converts pairs to nested maps, with one level per path segment.',
      example: inGo('{{(tree "sites" | explode).shop.root}}', '/srv/shop'),
    },
    byKey: {
      parameters: 'PAIRS',
      returns: 'map',
      description: 'Groups pairs by their first path segment. Each group maps the rest of the key to its pair.',
      example: inGo(
        '{{range $site, $pairs := tree "sites" | byKey}}{{$site}}={{$pairs.root.Value}};{{end}}',
        'docs=/srv/docs;shop=/srv/shop;',
      ),
    },
  },
};

export const SERVICES: FunctionGroup = {
  title: 'Services',
  introduction: `\`service\` and \`services\` watch the default [layouts](../keys.md), need no \`keys\` entry, and
    require the \`etcdv3\` backend. Invalid records are logged and skipped.`,
  functions: {
    service: {
      parameters: 'NAME [FILTER...]',
      returns: 'list of instances',
      description: `Returns the healthy and [held](../outages.md) instances that have a port, sorted by ID. See
        [Service filters](#service-filters) and [Instance fields](#instance-fields).`,
      example: inEach(
        '{{range service "web" "zone=a"}}server {{.Endpoint}};{{else}}none{{end}}',
        '{{#service "web" zone="a"}}server {{endpoint}};{{else}}none{{/service}}',
        'server 10.0.0.1:8080;',
      ),
      ctmpl: {
        parameters: 'NAME [FILTER...]',
        description: `Sorts by node, includes instances without a port, and omits instances in Consul's \`warning\`
          state. An instance that was registered in Consul's format has its Consul ID. Printing or encoding an instance
          shows only consul-template's fields.`,
        example: inCtmpl(
          '{{range service "web|any"}}{{.Node}}={{.Status}};{{end}}',
          'host1=passing;host2=passing;host3=critical;',
        ),
      },
    },
    services: {
      parameters: '[DATACENTER]',
      returns: 'list',
      description: `Returns the sorted service names. In Go, each item also has \`.Name\` and \`.Tags\`, and the
        argument can name the [datacenter](#nodes-and-the-datacenter), as in \`"@dc1"\`. Handlebars takes no argument.`,
      example: inEach('{{range services}}{{.Name}};{{end}}', '{{#services}}{{this}};{{/services}}', 'db;web;'),
    },
    node: {
      parameters: '[NAME]',
      returns: 'node and instances',
      description: `Returns the node as \`.Node\`, with the fields that \`nodes\` lists, or nil if it does not exist.
        \`.Services\` has its instances in any state, with \`.ID\`, \`.Service\`, \`.Tags\`, \`.Meta\`, \`.Port\`,
        \`.Address\` and \`.EnableTagOverride\`. \`NAME\` may end in \`@DATACENTER\`, and defaults to the renderer's
        \`--node-name\`.`,
      example: inGo(
        '{{with node "host5"}}{{.Node.Address}}{{range .Services}} {{.Service}}{{end}}{{end}}',
        '10.0.0.5 db',
      ),
    },
    nodes: {
      parameters: '[DATACENTER]',
      returns: 'list of nodes',
      description: `Returns all [nodes](#nodes-and-the-datacenter), sorted by name, with \`.ID\`, \`.Node\`,
        \`.Address\`, \`.Datacenter\`, \`.TaggedAddresses\` and \`.Meta\`. Needs read permission on all services.`,
      example: inGo('{{range nodes}}{{.Node}};{{end}}', 'host1;host2;host3;host5;'),
    },
    datacenters: {
      parameters: '[SKIP_FAILING]',
      returns: 'list of strings',
      description: 'Returns the name of the one [datacenter](#nodes-and-the-datacenter). The boolean is ignored.',
      example: inGo('{{range datacenters}}{{.}}{{end}}', 'dc1'),
    },
    byTag: {
      parameters: 'INSTANCES',
      returns: 'map',
      description: 'Groups the result of `service` under each tag that an instance has.',
      example: inGo('{{range $tag, $all := service "web" | byTag}}{{$tag}}={{len $all}};{{end}}', 'blue=1;green=1;'),
    },
    byMeta: {
      parameters: 'NAMES INSTANCES',
      returns: 'map',
      description: `Groups the result of \`service\` by the values of comma-separated attributes, joined with \`_\`.
        \`NAME|int\` pads a number to five digits. A missing attribute becomes \`_no_NAME_\`.`,
      example: inGo('{{range $zone, $all := service "web" | byMeta "zone"}}{{$zone}}={{len $all}};{{end}}', 'a=1;b=1;'),
    },
  },
};

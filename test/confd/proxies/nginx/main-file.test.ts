import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { addInclude, chooseDest, substituteSample } from '../../../../confd/proxies/nginx/main-file.ts';

const SITES_DEST = '/etc/nginx/sites-enabled/zz-roster';
const CONF_DEST = '/etc/nginx/conf.d/zz-roster.conf';
const OWN_DEST = '/etc/nginx/roster.d/routes.conf';
const OWN_INCLUDE = '\n    include /etc/nginx/roster.d/*.conf;\n';

const DEBIAN = `user www-data;
include /etc/nginx/modules-enabled/*.conf;
events { worker_connections 768; }
http {
	include /etc/nginx/mime.types;
	ssl_protocols TLSv1.2 TLSv1.3; # Dropping SSLv3, ref: POODLE
	include /etc/nginx/conf.d/*.conf;
	include /etc/nginx/sites-enabled/*;
}
#mail {
#	server {
#		listen localhost:110;
#	}
#}
`;

const NGINX_ORG = `events { worker_connections 1024; }
http {
    include       /etc/nginx/mime.types;
    log_format  main  '$remote_addr - $remote_user [$time_local] "$request" '
                      '"$http_user_agent" "$http_x_forwarded_for"';
    include /etc/nginx/conf.d/*.conf;
}
`;

const RHEL = `include /usr/share/nginx/modules/*.conf;
events { worker_connections 1024; }
http {
    include /etc/nginx/conf.d/*.conf;
    server {
        listen       80;
        server_name  _;
        include /etc/nginx/default.d/*.conf;
        location = /404.html {
        }
    }
#    server {
#        listen       443 ssl http2;
#    }
}
`;

const UPSTREAM = `events { worker_connections 1024; }
http {
    include       mime.types;
    server {
        listen       80;
        location / { root html; }
        #location ~ \\.php$ {
        #    proxy_pass   http://127.0.0.1;
        #}
    }
}
`;

/** Alpine's conf.d is outside the http block. */
const ALPINE = `include /etc/nginx/modules/*.conf;
include /etc/nginx/conf.d/*.conf;
events { worker_connections 1024; }
http {
	map $http_upgrade $connection_upgrade {
		default upgrade;
		'' close;
	}
	include /etc/nginx/http.d/*.conf;
}
`;

describe('chooseDest and addInclude', () => {
  it.each([
    ["Debian's file", DEBIAN, SITES_DEST],
    ["the file in nginx.org's packages", NGINX_ORG, CONF_DEST],
    ['a missing file', '', CONF_DEST],
    ['a relative path', 'http { include conf.d/*.conf; }', CONF_DEST],
    ['a quoted path', `http { include "/etc/nginx/conf.d/*.conf"; include 'sites-enabled/*'; }`, SITES_DEST],
    ['includes in the other order', 'http { include sites-enabled/*; include conf.d/*.conf; }', CONF_DEST],
    ['an include in a comment', 'http { include conf.d/*.conf; # include sites-enabled/*;\n}', CONF_DEST],
    ['a server in a comment', 'http { include conf.d/*.conf; # server {}\n}', CONF_DEST],
    ['a server in a string', `http { include conf.d/*.conf; log_format a '; server {}' "\\"; server {}"; }`, CONF_DEST],
    ['a server before the include', 'http { server {} include conf.d/*.conf; }', CONF_DEST],
    ["an upstream's server", 'http { include conf.d/*.conf; upstream a { server b; } }', CONF_DEST],
    ['a stream server', 'http { include conf.d/*.conf; } stream { server {} }', CONF_DEST],
    ['a single file after the include', 'http { include conf.d/*.conf; include mime.types; }', CONF_DEST],
  ])('use an existing include with %s', (_, main, dest) => {
    expect(chooseDest(main)).toBe(dest);
    expect(addInclude(main, dest)).toBe(main);
  });

  it.each([
    ["RHEL's file", RHEL.slice(0, -2), '}\n'],
    ["upstream's default file", UPSTREAM.slice(0, -2), '}\n'],
    ["Alpine's file", ALPINE.slice(0, -2), '}\n'],
    ['another directory after the include', 'http { include conf.d/*.conf; include vhosts/*.conf; ', '}'],
    ['a block after the http block', 'http { server {} ', '} stream { server {} } # }\n'],
    ['braces in comments and strings', `http { server { return 200 "}"; set $a '#}'; } # }\n`, '}'],
    ['a # inside a word', 'http { server { return 301 /a#b; } ', '}'],
    ['its own include in a comment', 'http { server {} # include /etc/nginx/roster.d/*.conf;\n', '}'],
  ])('add one include at the end of the http block with %s', (_, start, end) => {
    expect(chooseDest(start + end)).toBe(OWN_DEST);
    const changed = addInclude(start + end, OWN_DEST);
    expect(changed).toBe(start + OWN_INCLUDE + end);
    expect([chooseDest(changed), addInclude(changed, OWN_DEST)]).toEqual([OWN_DEST, changed]);
  });

  it('add no include for a destination that was chosen earlier', () => {
    expect(addInclude(RHEL, CONF_DEST)).toBe(RHEL);
  });
});

describe('substituteSample', () => {
  it('includes the other files in order, and the sample instead of the destination', () => {
    const directory = mkdtempSync(join(tmpdir(), 'roster-main-file-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    for (const name of ['b.conf', 'a b.conf', '.hidden.conf', 'c.txt', 'zz.conf'])
      writeFileSync(join(directory, name), '');
    expect(substituteSample(`http { include ${directory}/*.conf; gzip on; }`, `${directory}/zz.conf`, '/sample')).toBe(
      `http { include "${directory}/a b.conf"; include "${directory}/b.conf"; include "/sample"; gzip on; }`,
    );
  });

  it('appends the sample if nothing includes the destination', () => {
    expect(substituteSample('http { gzip on; }', OWN_DEST, '/sample')).toBe('http { gzip on; include "/sample";}');
  });

  it('throws without an http block', () => {
    expect(() => substituteSample('# http {}', OWN_DEST, '/sample')).toThrow('found no http block');
  });
});

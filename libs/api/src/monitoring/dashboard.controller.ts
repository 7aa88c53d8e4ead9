import { Get, Param, Req, Res } from '@nestjs/common';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ApiController } from '../http/api-controller.js';
import type { HttpReply, HttpRequest } from '../http/http-message.js';
import { HttpProblem } from '../http/http-problem.js';
import { PAGE_FOLDER } from '../http/package-files.js';

const FILE = /^[a-z-]+[.](js|css|svg)$/;
const CONTENT_TYPES = { html: 'text/html', js: 'text/javascript', css: 'text/css', svg: 'image/svg+xml' } as const;

/** The page loads nothing from other origins and cannot be framed, because it shows sensitive data and can change jobs. */
const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-cache',
};

/** Serves the dashboard. Its files contain no data: the script calls the API, with the token if one is required. */
@ApiController('dashboard', { isPage: true })
export class DashboardController {
  @Get()
  async page(@Req() { url }: HttpRequest, @Res() reply: HttpReply): Promise<void> {
    // The page uses relative URLs so that it works under any proxy path. With a trailing slash, they start one level deeper. A redirect
    // would loop in a host that adds the slash.
    const up = /^[^?]*[/]([?]|$)/.test(url) ? '../' : '';
    send(reply, 'index.html', (await read('index.html')).replaceAll(/ (href|src)="(?=\w)/g, `$&${up}`));
  }

  @Get(':file')
  async file(@Param('file') name: string, @Res() reply: HttpReply): Promise<void> {
    if (!FILE.test(name)) throw nothingThere();
    send(reply, name, await read(name));
  }
}

function read(name: string): Promise<string> {
  return readFile(join(PAGE_FOLDER, name), 'utf8').catch(() => {
    throw nothingThere();
  });
}

function send(reply: HttpReply, name: string, content: string): void {
  const type = CONTENT_TYPES[name.slice(name.lastIndexOf('.') + 1) as keyof typeof CONTENT_TYPES];
  for (const [header, value] of Object.entries({ ...HEADERS, 'content-type': `${type}; charset=utf-8` })) reply.header(header, value);
  reply.send(content);
}

function nothingThere(): HttpProblem {
  return new HttpProblem('not_found', 'there is nothing at this address');
}

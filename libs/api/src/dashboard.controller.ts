import { Get, Param, Req, Res } from '@nestjs/common';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ApiController } from './api-controller.js';
import type { HttpReply, HttpRequest } from './http-message.js';
import { HttpProblem } from './http-problem.js';
import { PAGE_FOLDER } from './package-files.js';

const FILE = /^[a-z-]+[.](js|css|svg)$/;
const CONTENT_TYPES = { html: 'text/html', js: 'text/javascript', css: 'text/css', svg: 'image/svg+xml' } as const;

/** Nothing from elsewhere, and into no other page: what it shows may be secret, and its buttons act. */
const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-cache',
};

/** The page for people. It holds no data: its script asks the API, with the token where there is one. */
@ApiController('dashboard', { isPage: true })
export class DashboardController {
  @Get()
  async page(@Req() { url }: HttpRequest, @Res() reply: HttpReply): Promise<void> {
    // Its files are named relative to the address without a slash at the end, so that it works under any path of a proxy.
    if (/^[^?]*[/]([?]|$)/.test(url)) {
      reply.redirect('../dashboard');
      return;
    }
    await send(reply, 'index.html');
  }

  @Get(':file')
  file(@Param('file') name: string, @Res() reply: HttpReply): Promise<void> {
    if (!FILE.test(name)) throw nothingThere();
    return send(reply, name);
  }
}

async function send(reply: HttpReply, name: string): Promise<void> {
  const content = await readFile(join(PAGE_FOLDER, name)).catch(() => {
    throw nothingThere();
  });
  const type = CONTENT_TYPES[name.slice(name.lastIndexOf('.') + 1) as keyof typeof CONTENT_TYPES];
  for (const [header, value] of Object.entries({ ...HEADERS, 'content-type': `${type}; charset=utf-8` })) reply.header(header, value);
  reply.send(content);
}

function nothingThere(): HttpProblem {
  return new HttpProblem('not_found', 'there is nothing at this address');
}

// A handler that returns or throws what real HTTP clients give it. It runs inline and in a thread.
import { once } from 'node:events';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import axios from 'axios';
import { request } from 'gaxios';
import got from 'got';
import superagent from 'superagent';
import { request as undici } from 'undici';

export const CLIENTS = {
  axios: (url, headers, json) => axios.post(url, json, { headers }),
  'axios with fetch': (url, headers, json) => axios.post(url, json, { headers, adapter: 'fetch' }),
  got: (url, headers, json) => got.post(url, { headers, json, responseType: 'json', retry: { limit: 0 } }),
  gaxios: (url, headers, data) => request({ url, method: 'POST', headers, data }),
  superagent: (url, headers, json) => superagent.post(url).set(headers).send(json),
  fetch: (url, headers, json) => fetch(url, { method: 'POST', headers, body: JSON.stringify(json) }),
  async 'node:http'(url, headers) {
    const [response] = await once(get(url, { headers }), 'response');
    return Object.assign(response, { body: await text(response) });
  },
};

/** These resolve with the response, whatever its status. */
export const LENIENT_CLIENTS = {
  'lenient axios': (url, headers) => axios.get(url, { headers, validateStatus: null }),
  'lenient axios with fetch': (url, headers) => axios.get(url, { headers, validateStatus: null, adapter: 'fetch' }),
  'lenient got': (url, headers) => got(url, { headers, throwHttpErrors: false }),
  'lenient gaxios': (url, headers) => request({ url, headers, validateStatus: () => true }),
  'lenient superagent': (url, headers) =>
    superagent
      .get(url)
      .set(headers)
      .ok(() => true),
  undici: (url, headers) => undici(url, { headers }),
  fetch: CLIENTS.fetch,
  'node:http': CLIENTS['node:http'],
};

const USES = {
  return: (call) => call(),
  list: (call) => Promise.all([call()]),
  settle: (call) => Promise.allSettled([call()]),
  step: (call, ctx) => ctx.step('call', call),
  'throw the response': (call) => call().then(Promise.reject.bind(Promise), (error) => Promise.reject(error.response)),
  'throw an object': (call) => call().catch((error) => Promise.reject({ provider: 'crm', error })),
};

/** The key is not part of the payload, so the whole job can be searched for it. */
export function handle({ payload: { client, use, url, tenant } }, ctx) {
  const key = `s3cret-${tenant}`;
  return USES[use](
    () => (CLIENTS[client] ?? LENIENT_CLIENTS[client])(`${url}?key=${key}`, { authorization: `Bearer ${key}` }, { card: key }),
    ctx,
  );
}

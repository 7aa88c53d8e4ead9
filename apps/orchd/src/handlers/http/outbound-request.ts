export interface OutboundRequest {
  readonly method: string;
  readonly url: URL;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
  /** Also follows the redirects that are not moves, as a browser does. */
  readonly followsRedirects?: boolean;
}

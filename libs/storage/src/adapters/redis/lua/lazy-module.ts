/**
 * Wraps Lua code in a function called `name`, which runs the code on its first call and returns a table with the exported locals. The
 * variable `<name>_loaded` holds that table, and is nil until then.
 *
 * Redis creates all functions of a script anew on every call, which is a large share of a call for a single job. Code that most calls do
 * not need is therefore loaded on demand.
 */
export function lazyModule(name: string, exports: readonly string[], code: string): string {
  return `
local ${name}_loaded = nil
local function ${name}()
  if ${name}_loaded then return ${name}_loaded end
${code.replace(/^(?=.)/gm, '  ')}
  ${name}_loaded = { ${exports.map((local) => `${local} = ${local}`).join(', ')} }
  return ${name}_loaded
end
`;
}

/** Node flags that make native addons fail to load, as they do on a system without a matching build, such as Alpine. */
const DLOPEN = `
  const { dlopen } = process;
  process.dlopen = (module, file, ...rest) => {
    if (file.includes('node_modules')) throw new Error('Error loading shared library ld-linux-x86-64.so.2');
    return dlopen.call(process, module, file, ...rest);
  };
`;
export const NO_ADDON = ['--import', `data:text/javascript,${encodeURIComponent(DLOPEN)}`];

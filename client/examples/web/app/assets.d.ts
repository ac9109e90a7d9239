// The bundler copies the file, and gives the script its address.
declare module "*.wasm" {
  const url: string;
  export default url;
}

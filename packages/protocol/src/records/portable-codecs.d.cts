/** The types of portable-codecs.cjs. */
declare const codecs: { readonly lz4: () => unknown; readonly snappy: () => unknown }
export = codecs

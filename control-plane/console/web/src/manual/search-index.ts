import MiniSearch, { type SearchOptions } from "minisearch";

/** A page as manual.mjs writes it to search-data.js. */
export type PageData = [file: string, title: string, sections: [id: string, heading: string, text: string][]];

export interface Section {
  id: number;
  url: string;
  page: string;
  heading: string;
  text: string;
}

export interface Match {
  section: Section;
  /** The words of the section that matched, in lower case. */
  terms: string[];
}

/** A version number, or a word with its hyphens and underscores, so that a flag, an error code or a metric is one term. */
const WORD = /\d+(?:\.\d+)+|[\p{L}\p{N}]+(?:[-_][\p{L}\p{N}]+)*/gu;
const PART_BOUNDARY = /[-_]|(?<=\p{Ll})(?=\p{Lu})/u;

const words = (text: string): string[] => text.match(WORD) ?? [];
const parts = (text: string) => words(text).flatMap((word) => word.split(PART_BOUNDARY));

/** Indexes `truststoreVersion` also as `truststore` and `version`. */
function indexTerms(word: string): string[] {
  const pieces = word.split(PART_BOUNDARY);
  return (pieces.length > 1 ? [word, ...pieces] : pieces).map((term) => term.toLowerCase());
}

/** Finds sections of the manual. */
export class SearchIndex {
  private readonly sections: Section[];
  private readonly index = new MiniSearch<Section>({ fields: ["page", "heading", "text"], tokenize: words, processTerm: indexTerms });

  constructor(pages: PageData[]) {
    this.sections = pages
      .flatMap(([file, page, sections]) => sections.map(([id, heading, text]) => ({ url: `${file}#${id}`, page, heading, text })))
      .map((section, id) => ({ ...section, id }));
  }

  /** Builds the index in steps, between which the page handles input. */
  build(): Promise<void> {
    return this.index.addAllAsync(this.sections, { chunkSize: 100 });
  }

  /** Returns the sections that contain every word, best first. If there are none, it accepts parts of words and typing errors. */
  search(query: string): Match[] {
    const options: SearchOptions = {
      combineWith: "AND",
      prefix: (term) => term.length > 2,
      processTerm: (term) => term.toLowerCase(),
      boost: { heading: 3, page: 1.5 },
      // The changelog mentions every feature, but another page describes it.
      boostDocument: (id: number) => (this.sections[id]?.url.startsWith("changelog.html") ? 0.5 : 1),
    };
    const exact = this.index.search(query, options);
    const results = exact.length > 0 ? exact : this.index.search(query, { ...options, tokenize: parts, fuzzy: 0.2 });
    return results.flatMap(({ id, terms }) => {
      const section = this.sections[id];
      return section ? [{ section, terms }] : [];
    });
  }
}

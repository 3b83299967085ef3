// A page that is opened from the file system may neither fetch the search index nor load a worker. So hooks.py puts both
// into data.js, as searchIndex and searchWorker, and this script hands them to the theme.
var __search = {index: Promise.resolve (searchIndex)};

// Runs in the worker. It applies the weight of each page, and puts a page first if one of its keywords begins with the
// whole query. The theme would put it first for any single word, such as "variable" in "global variable".
function addWeights () {
    const {add} = lunr.Builder.prototype, {search} = lunr.Index.prototype, pages = new Map ();
    lunr.Builder.prototype.add = function (page) {
        pages.set (page.location, page);
        // Version 9 of the theme has an extractor, which splits the keywords and records their positions.
        this.field ("tags", {extractor: ({tags}) => tags?.join (" "), ...this._fields.tags, boost: 1});
        this.b (0.75); // the default of Lunr, which prefers short headings; version 9 turns that off
        add.call (this, page, {boost: page.weight});
    };
    lunr.Index.prototype.search = function (query) {
        const words = query.toLowerCase ().replace (/\*/g, "");
        const isKeyword = (hit) => pages.get (hit.ref).tags?.some ((tag) => tag.toLowerCase ().startsWith (words));
        return search.call (this, query).map ((hit) => isKeyword (hit) ? {...hit, score: hit.score + 1e9} : hit);
    };
}

window.Worker = class extends Worker {
    constructor () {
        super (URL.createObjectURL (new Blob ([searchWorker, `\n;(${addWeights}) ()`], {type: "text/javascript"})));
    }
};
